"""ARCHIVE and STANDBY in oned.conf: where the log is archived, and which archive is followed."""

import re
from dataclasses import dataclass

from oned.config import kinds
from oned.config.declarations import retains, single
from oned.template import types

_LOCATION = re.compile(r"(?:file://)?/[^\0]*|s3://[A-Za-z0-9._-]+(?:/[^?#\0]*)?")


@dataclass(frozen=True, slots=True)
class Location:
    """A directory, or a folder of a bucket.

    It cannot contain credentials, which the API would show.
    """

    def parse(self, text: str) -> str:
        """Return ``text`` if it is an absolute path, or a file or S3 URL; else raise ValueError."""
        if not _LOCATION.fullmatch(text):
            raise ValueError("an absolute path, file:///directory or s3://bucket/folder")
        return text

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class ArchiveSettings:
    """ARCHIVE.

    Attributes:
        location: a directory that exists, or a folder of a bucket.
        interval_seconds: between uploads. The maximum leaves half a minute for a failover.
        base_interval_seconds: between base snapshots.
        retention_seconds: for how long every point in time stays recoverable.
        backlog: log entries that servers keep for an archive that cannot be reached.
        encrypt: release 0.7's switch. It only keeps an archive sealed while the zone has level 8.
    """

    location: str = single("LOCATION", Location(), "")
    interval_seconds: int = single("INTERVAL", types.Integer(1, 30), 10)
    base_interval_seconds: int = single("BASE_INTERVAL", kinds.Duration(1), 86_400)
    retention_seconds: int = retains(
        single("RETENTION", kinds.Duration(1), 7 * 86_400), safest=types.INT_MAX
    )
    backlog: int = retains(single("BACKLOG", types.Integer(0), 500_000), safest=None)
    encrypt: bool = single("ENCRYPT", types.BOOLEAN, False)


@dataclass(frozen=True, slots=True)
class StandbySettings:
    """STANDBY.

    Attributes:
        location: the primary's archive.
        interval_seconds: between two polls for new entries.
    """

    location: str = single("LOCATION", Location(), "")
    interval_seconds: int = single("INTERVAL", types.Integer(1, 3600), 5)
