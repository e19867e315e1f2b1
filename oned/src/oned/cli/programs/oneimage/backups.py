"""The sections of ``oneimage show`` for an image that is a VM's backup."""

lazy from lxml.etree import _Element

from oned.cli.declare.program import Column, Section, amount
from oned.cli.declare.values import joined, local_time, text

_INCREMENTS = "BACKUP_INCREMENTS/INCREMENT"


def _mode(image: _Element) -> str:
    """Return "INCREMENTAL" if the backup has increments, else "FULL"."""
    return "FULL" if image.find(_INCREMENTS) is None else "INCREMENTAL"


SECTIONS = (
    Section(
        "BACKUP INFORMATION",
        (("VM", text("VMS/ID")), ("DISK IDS", joined("BACKUP_DISK_IDS/ID")), ("TYPE", _mode)),
        15,
        rows="TYPE[.='6']",
        optional=True,
    ),
    Section(
        "BACKUP INCREMENTS",
        rows=_INCREMENTS,
        columns=(
            Column("ID", "", 3, text("ID")),
            Column("PID", "", 3, text("PARENT_ID")),
            Column("T", "", 1, lambda increment: text("TYPE")(increment)[:1]),
            amount("SIZE", "", "SIZE", "M"),
            Column("DATE", "", 15, local_time("DATE")),
            Column("SOURCE", "", 37, text("SOURCE"), left=True),
        ),
        optional=True,
    ),
)
