"""The OneZoneBackup resource: one backup of a zone, and its result.

The CRD is generated from these classes, as in ``models.onezone``.
"""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import Name, rules, unchanged
from onezone_operator.models.request import Request, RequestSpec, RequestStatus


class OneZoneBackupSpec(RequestSpec):
    """What to back up, and where to. Only deletionPolicy can be changed later."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            *unchanged("make another backup", "zoneRef", "storage", "verify", "timeoutSeconds")
        )
    )

    storage: BackupStorage | None = None
    """Where it is stored; the zone's spec.backup.storage when absent."""

    verify: bool = True
    """Verify the backup by starting a server on it."""

    timeout_seconds: Annotated[int, Field(ge=60, le=86400)] = 3600
    """Seconds that one attempt may take. There are three, each on another server if there is
    one."""

    deletion_policy: Literal["Retain", "Delete"] = "Retain"
    """What happens to the file when the zone's retention policy deletes the backup.

    Delete: the file is deleted first. Retain: it is kept. If you delete the OneZoneBackup yourself,
    the file is kept.
    """


class OneZoneBackupStatus(RequestStatus):
    """Progress and result."""

    attempts: int = 0
    """Attempts so far, including the current one."""
    server: Name | None = None
    """The server that it is taken from."""
    tried: Annotated[
        list[Name], Field(max_length=16, json_schema_extra={"x-kubernetes-list-type": "atomic"})
    ] = Field(default_factory=list)
    """Servers of earlier attempts."""
    storage: BackupStorage | None = None
    """Where it is stored."""
    location: Annotated[str, Field(max_length=1024)] | None = None
    """URL of the file."""
    zone_uuid: Annotated[Name | None, Field(alias="zoneUUID")] = None
    """UUID of the zone."""
    history: Name | None = None
    """The zone's history, which changes with each restore or rebuild."""
    index: int | None = None
    """The last log entry in it."""
    size: int | None = None
    """Size of the file, in bytes."""
    sha256: Annotated[str, Field(max_length=64)] | None = None
    """Checksum of the file."""
    verified: bool = False
    """Whether a server started successfully on the backup."""


class OneZoneBackup(Request):
    """One backup of a zone, taken from a follower and stored in a volume or a bucket."""

    spec: OneZoneBackupSpec
    status: OneZoneBackupStatus = Field(default_factory=OneZoneBackupStatus)

    @property
    def scheduled_for(self) -> str | None:
        """The scheduled time that it was created for; None if a user created it."""
        return self.metadata.annotations.get(naming.SCHEDULED_ANNOTATION)
