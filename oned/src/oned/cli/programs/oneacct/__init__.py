"""Declares the columns of ``oneacct``, which reports where and when VMs ran.

The command, which has no subcommands, is in ``commands``.
"""

lazy from lxml.etree import _Element

from oned.cli.declare import vm_values
from oned.cli.declare.program import Column, Program, amount
from oned.cli.declare.values import byte_size, in_units, local_time, number, text


def _disk(record: _Element) -> str:
    """Format the total size of the VM's disks in an accounting record."""
    return in_units(sum(number(disk, "SIZE") for disk in record.iterfind("VM/TEMPLATE/DISK")), "M")


PROGRAM = Program(
    noun="acct",
    plural="accounting records",
    columns=(
        Column("UID", "ID of the owner", 4, text("VM/UID"), adjusts=True, extra=True),
        Column("VID", "ID of the VM", 4, text("OID"), adjusts=True),
        Column("SEQ", "Number of the record", 3, text("SEQ"), adjusts=True, extra=True),
        Column("HOSTNAME", "Host", 15, text("HOSTNAME"), left=True),
        Column("ACTION", "What ended the record", 16, vm_values.ACTION, left=True),
        Column("START_TIME", "Start", 14, local_time("STIME")),
        Column("END_TIME", "End", 14, local_time("ETIME")),
        amount("MEMORY", "Memory", "VM/TEMPLATE/MEMORY", "M"),
        Column("CPU", "Reserved host CPUs", 3, text("VM/TEMPLATE/CPU"), adjusts=True),
        Column("NETRX", "Bytes received", 6, byte_size("VM/MONITORING/NETRX")),
        Column("NETTX", "Bytes sent", 6, byte_size("VM/MONITORING/NETTX")),
        Column("DISK", "Size of all disks", 6, _disk, adjusts=True),
    ),
    sections=(),
    commands=(),
)
