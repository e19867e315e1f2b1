"""Declares the columns of ``oneshowback``, which reports the monthly cost of VMs.

The commands are in ``commands``.
"""

from oned.cli.declare.program import Column, Program
from oned.cli.declare.values import text

PROGRAM = Program(
    noun="showback",
    plural="showback records",
    columns=(
        Column("UID", "ID of the owner", 4, text("UID"), adjusts=True, extra=True),
        Column("USER_NAME", "Owner", 12, text("UNAME"), left=True),
        Column("GID", "ID of the group", 4, text("GID"), adjusts=True, extra=True),
        Column("GROUP_NAME", "Group", 12, text("GNAME"), left=True),
        Column("VM_ID", "ID of the VM", 6, text("VMID"), adjusts=True),
        Column("VM_NAME", "Name of the VM", 15, text("VMNAME"), left=True, expands=True),
        Column("MONTH", "Month", 5, text("MONTH")),
        Column("YEAR", "Year", 5, text("YEAR")),
        Column("HOURS", "Hours on a host", 6, text("HOURS")),
        Column("RUNNING_HOURS", "Hours that the guest ran", 13, text("RHOURS")),
        Column("COST", "Total cost", 15, text("TOTAL_COST"), adjusts=True),
    ),
    sections=(),
    commands=(),
)
