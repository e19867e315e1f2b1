"""Declares the columns of ``oneshowback``, which reports the monthly cost of VMs.

The commands are in ``commands``.
"""

lazy from lxml.etree import _Element

from oned.cli.declare.program import Column, Program
from oned.cli.declare.values import Value, figure, numerical, text


def _either(first: str, second: str) -> Value:
    """Return a formatter for the text of the element ``first``, or else of ``second``."""
    return lambda record: record.findtext(first) or record.findtext(second) or ""


def _name(bill: _Element) -> str:
    """Return the name of what a bill is for. That of another object than a VM says which it is."""
    name = bill.findtext("VMNAME") or ""
    kind = bill.findtext("TYPE")
    return f"{kind.lower()} {bill.findtext('ID')}: {name}" if kind else name


TOTAL_COLUMNS = (
    Column("ID", "ID of the user or group", 4, numerical(_either("UID", "GID")), adjusts=True),
    Column("NAME", "Its name", 15, _either("UNAME", "GNAME"), left=True, expands=True),
    Column("MONTH", "Month", 5, figure("MONTH")),
    Column("YEAR", "Year", 5, figure("YEAR")),
    Column("HOURS", "Hours of VMs on a host", 6, figure("HOURS"), adjusts=True),
    Column("CPU", "Cost of CPUs", 8, figure("CPU_COST"), adjusts=True),
    Column("MEMORY", "Cost of memory", 8, figure("MEMORY_COST"), adjusts=True),
    Column("STORAGE", "Cost of disks, images and backups", 8, figure("DISK_COST"), adjusts=True),
    Column("ADDRESSES", "Cost of addresses", 9, figure("ADDRESS_COST"), adjusts=True),
    Column("COST", "Total cost", 10, figure("TOTAL_COST"), adjusts=True),
)

PROGRAM = Program(
    noun="showback",
    plural="showback records",
    columns=(
        Column("UID", "ID of the owner", 4, figure("UID"), adjusts=True, extra=True),
        Column("USER_NAME", "Owner", 12, text("UNAME"), left=True),
        Column("GID", "ID of the group", 4, figure("GID"), adjusts=True, extra=True),
        Column("GROUP_NAME", "Group", 12, text("GNAME"), left=True),
        Column("VM_ID", "ID of the VM, or -1", 6, figure("VMID"), adjusts=True),
        Column("VM_NAME", "Name of the VM or other object", 15, _name, left=True, expands=True),
        Column("MONTH", "Month", 5, figure("MONTH")),
        Column("YEAR", "Year", 5, figure("YEAR")),
        Column("HOURS", "Hours on a host", 6, figure("HOURS")),
        Column("RUNNING_HOURS", "Hours that the guest ran", 13, figure("RHOURS")),
        Column("COST", "Total cost", 15, figure("TOTAL_COST"), adjusts=True),
    ),
    sections=(),
    commands=(),
)
