"""spec.archive: the continuous archive of a zone's log."""

from typing import Annotated

from pydantic import ConfigDict, Field

from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import Model, rules


class Archive(Model):
    """An archive of the log, from which the zone can be restored to any point in time."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "!has(self.storage.volume) || !self.storage.volume.path.contains('..')",
                "archive.storage.volume.path cannot contain ..",
            ),
        )
    )

    storage: BackupStorage
    """Where it is stored, in the folder <zone>/archive. All servers mount a PVC, so it must be
    ReadWriteMany unless the zone has one server."""

    interval_seconds: Annotated[int, Field(ge=1, le=30)] = 10
    """Time between uploads of the log."""

    base_interval_hours: Annotated[int, Field(ge=1, le=8784)] = 24
    """Time between base snapshots. A restore replays the log from the last one."""

    retention_days: Annotated[int, Field(ge=1, le=3660)] = 7
    """For how long every point in time stays recoverable."""

    backlog: Annotated[int, Field(ge=0, le=100_000_000)] = 500_000
    """Log entries that each server keeps while the archive cannot be reached. With more than this
    and raft.logRetention, the archive gets a gap."""

    encrypted: bool | None = None
    """Has no effect once an upgrade is complete: the archive is always sealed."""
