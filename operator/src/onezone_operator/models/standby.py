"""spec.standby and status.standby: a zone that follows another zone's archive."""

from itertools import accumulate
from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.backups import BackupStorage, RestoreSource
from onezone_operator.models.base import Model, SecretReference, rules
from onezone_operator.models.recovery import ArchiveSource, HistoryName

_STORE = (
    *("endpoint", "region", "credentialsSecretRef.name", "caSecretRef.name", "caSecretRef.key"),
    *("webIdentity.roleArn", "webIdentity.audience", "webIdentity.stsEndpoint"),
)
"""The S3 fields that standby and archive must share: a server has one set of S3 variables."""


def _is_same(path: str) -> str:
    """Return a CEL test that an optional S3 field is the same in spec.standby and spec.archive.

    Fields are compared one by one, because CEL cannot compare objects at different paths.
    """
    own, other = (f"self.{section}.storage.s3" for section in ("standby", "archive"))
    has_own, has_other = (
        " && ".join(
            f"has({store}.{prefix})" for prefix in accumulate(path.split("."), "{}.{}".format)
        )
        for store in (own, other)
    )
    return f"({has_own} ? {has_other} && {own}.{path} == {other}.{path} : !({has_other}))"


SPEC_RULES = (
    (
        "!has(self.standby) || has(oldSelf.standby)",
        "standby cannot be added to an existing zone: create a new OneZone",
    ),
    ("!has(self.standby) || !has(self.bootstrap)", "spec takes only one of standby and bootstrap"),
    (
        "!has(self.standby) || !has(self.standby.storage.s3) || !has(self.archive)"
        " || !has(self.archive.storage.s3) || " + " && ".join(map(_is_same, _STORE)),
        "the buckets of standby and archive need the same endpoint, region and Secrets or identity",
    ),
)
"""The validation rules of the whole spec that concern a standby."""


class Standby(Model):
    """The primary whose archive a standby follows, read-only and inactive."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "!has(self.storage.volume) || !self.storage.volume.path.contains('..')",
                "standby.storage.volume.path cannot contain ..",
            ),
        )
    )

    zone_name: Annotated[str, Field(max_length=63, pattern="^[a-z]([-a-z0-9]*[a-z0-9])?$")]
    """Name of the primary's OneZone, which may be in another cluster."""

    storage: BackupStorage
    """The primary's spec.archive.storage, as this cluster reaches it. It is only read. All servers
    mount a PVC, so it must be ReadWriteMany or ReadOnlyMany unless the zone has one server."""

    history: HistoryName | None = None
    """The history to start from; needed only if the archive holds several zones."""

    interval_seconds: Annotated[int, Field(ge=1, le=3600)] = 5
    """Time between two looks for new entries."""

    promote: Literal["Planned", "Disaster", "Force"] | None = None
    """Take over the hosts, for good. Planned waits for "onezone handover" on the primary, and loses
    nothing. Disaster is retried until the primary shows no sign of life, and loses the changes that
    were not archived. Force does not wait."""

    recovery_key_secret_ref: SecretReference | None = None
    """Secret with the key recovery_key, only for archived files that one_key does not open. All
    servers mount it. A change restarts them one by one."""

    @property
    def source(self) -> RestoreSource:
        """The source that a new standby is restored from: the end of the primary's archive."""
        archive = ArchiveSource(zone_name=self.zone_name, latest=True, history=self.history)
        key = self.recovery_key_secret_ref
        return RestoreSource(archive=archive, storage=self.storage, recovery_key_secret_ref=key)


class StandbyStatus(Model):
    """How far a standby has followed its primary."""

    history: str
    """The primary's history in the archive."""
    lag_seconds: int
    """Age of the primary's state that the zone has: 0 below 64, else rounded up to a power of
    two."""
    handed_over: bool
    """The primary has handed over, and the zone has its last change."""
    error: str | None = None
    """Why the zone cannot follow the archive."""
