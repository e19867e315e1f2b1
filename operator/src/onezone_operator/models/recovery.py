"""The point in an archive of the log to which a zone is restored."""

from typing import Annotated

from pydantic import ConfigDict, Field

from onezone_operator.models.base import Model, rules

_TIME = (
    r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?"
    r"(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$"
)

HistoryName = Annotated[
    str, Field(max_length=40, pattern=r"^[0-9a-z]{1,8}(-[0-9a-f]{8}){2}(\.[0-9]+)?$")
]


class RecoveryTarget(Model):
    """A point in an archive: one of time, index and latest. "onedb archive-list" in a server's pod
    shows what can be restored.
    """

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "[has(self.time), has(self.index), self.latest].exists_one(given, given)",
                "archive needs one of time, index and latest: true",
            ),
        )
    )

    time: (
        Annotated[
            str, Field(max_length=35, pattern=_TIME, json_schema_extra={"format": "date-time"})
        ]
        | None
    ) = None
    """Restore the changes up to this time, in RFC 3339 with its offset: 2026-03-01T14:30:00Z."""

    index: Annotated[int, Field(ge=1, le=2**53)] | None = None
    """Restore the log up to and including this entry."""

    latest: bool = False
    """Restore all that the archive has."""

    history: HistoryName | None = None
    """The history that has the point. Each restore or rebuild of a zone begins a new one."""


class ArchiveSource(RecoveryTarget):
    """A point in the archive of a zone, which need not exist any more."""

    zone_name: Annotated[str, Field(max_length=63, pattern="^[a-z]([-a-z0-9]*[a-z0-9])?$")]
    """Name of the OneZone that wrote the archive."""
