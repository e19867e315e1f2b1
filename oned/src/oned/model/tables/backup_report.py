"""What the scheduler of the zone's backups, such as the operator, has last reported."""

from typing import NamedTuple

from oned.model.tables import attributes, zone_history
from oned.model.tables.entry import Reader

NAME = "BACKUP_REPORT"


class BackupReport(NamedTuple):
    """The state of scheduled backups. The default stands for no schedule.

    Attributes:
        deadline: when the next backup is overdue, in seconds since 1970; 0 for never.
        failed: whether one has failed since the last success.
    """

    deadline: int = 0
    failed: bool = False


def attribute(reader: Reader, report: BackupReport) -> attributes.Attribute:
    """Build the row that stores a report, tagged so that a restored copy of the zone ignores it."""
    body = f"{report.deadline} {report.failed:d} {zone_history.read(reader)}"
    return attributes.Attribute(NAME, body)


def read(reader: Reader) -> BackupReport:
    """Return the stored report, or the default one if there is none.

    A report that came with a restored database is ignored, because it describes another zone.
    """
    if body := attributes.read(reader, NAME):
        deadline, failed, history = body.split(" ", 2)
        if history == zone_history.read(reader):
            return BackupReport(int(deadline), failed == "1")
    return BackupReport()
