"""Declares the columns of ``oneacct``, which reports where and when VMs ran.

The command, which has no subcommands, is in ``commands``.
"""

lazy from lxml.etree import _Element

from oned.cli.declare import vm_values
from oned.cli.declare.program import Column, Program, amount
from oned.cli.declare.values import (
    byte_size,
    computed_size,
    figure,
    local_time,
    number,
    text,
)


def _disk(record: _Element) -> int:
    """Return the total size of the VM's disks in an accounting record, in megabytes."""
    return sum(number(disk, "SIZE") for disk in record.iterfind("VM/TEMPLATE/DISK"))


PROGRAM = Program(
    noun="acct",
    plural="accounting records",
    columns=(
        Column("UID", "ID of the owner", 4, figure("VM/UID"), adjusts=True, extra=True),
        Column("VID", "ID of the VM", 4, figure("OID"), adjusts=True),
        Column("SEQ", "Number of the record", 3, figure("SEQ"), adjusts=True, extra=True),
        Column("HOSTNAME", "Host", 15, text("HOSTNAME"), left=True),
        Column("ACTION", "What ended the record", 16, vm_values.ACTION, left=True),
        Column("START_TIME", "Start", 14, local_time("STIME")),
        Column("END_TIME", "End", 14, local_time("ETIME")),
        amount("MEMORY", "Memory", "VM/TEMPLATE/MEMORY", "M"),
        Column("CPU", "Reserved host CPUs", 3, figure("VM/TEMPLATE/CPU"), adjusts=True),
        Column("NETRX", "Bytes received", 6, byte_size("VM/MONITORING/NETRX")),
        Column("NETTX", "Bytes sent", 6, byte_size("VM/MONITORING/NETTX")),
        Column("DISK", "Size of all disks", 6, computed_size(_disk, "M"), adjusts=True),
    ),
    sections=(),
    commands=(),
)
