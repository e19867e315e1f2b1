"""The parts of ``onevm`` and ``oneimage`` that show and name disk snapshots."""

from oned.cli.declare.parameters import Argument, integer
from oned.cli.declare.program import Column
from oned.cli.declare.values import local_time, size, text

ID = Argument("snapshot_id", convert=integer)


def columns(*after_id: Column) -> tuple[Column, ...]:
    """Return the columns of a table of disk snapshots, with ``after_id`` inserted after ID."""
    return (
        Column("AC", "", 2, lambda snapshot: "=>" if snapshot.findtext("ACTIVE") else ""),
        Column("ID", "", 3, text("ID")),
        *after_id,
        Column("PARENT", "", 6, text("PARENT")),
        Column("DATE", "", 15, local_time("DATE")),
        Column("SIZE", "", 12, size("SIZE", "M"), left=True),
        Column("NAME", "", 32, text("NAME"), left=True),
    )
