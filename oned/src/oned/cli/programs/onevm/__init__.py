"""Declares ``onevm``, which manages virtual machines.

Each topic has a module, which declares ``COMMANDS`` that map to one API method, or implements
``CLICK_COMMANDS`` that need more. Begin with ``lifecycle``. ``sections`` declares the output of
``show``, and ``commands`` builds the program.
"""

from oned.cli.declare import ownership, vm_values
from oned.cli.declare.parameters import Option
from oned.cli.declare.program import RENAME, UPDATE, Column, Program, amount, by_text
from oned.cli.declare.values import byte_size, duration, figure
from oned.cli.programs.onevm import (
    backups,
    configuration,
    devices,
    lifecycle,
    migration,
    schedules,
    sections,
    security,
    snapshots,
)

_USAGE = (
    Column("UCPU", "Used CPU, in percent of a core", 6, figure("MONITORING/CPU", missing="0")),
    amount("UMEM", "Used memory", "MONITORING/MEMORY", "K"),
    Column("NETRX", "Received", 7, byte_size("MONITORING/NETRX")),
    Column("NETTX", "Sent", 7, byte_size("MONITORING/NETTX")),
)

PROGRAM = Program(
    noun="vm",
    plural="virtual machines",
    has_top=True,
    # State -1 is any but DONE.
    pool_parameters=(
        *ownership.POOL_PARAMETERS,
        -1,
        Option("", "--search", "query", "Let the server search, such as VM.NAME=web"),
    ),
    extended_pool="one.vmpool.infoextended",
    extended_columns=tuple(each.name for each in _USAGE),
    beside="cluster",
    columns=(
        *ownership.COLUMNS,
        Column("STAT", "State", 4, vm_values.short_state),
        Column("CPU", "Host CPUs reserved for it", 4, figure("TEMPLATE/CPU")),
        amount("MEM", "Memory", "TEMPLATE/MEMORY", "M"),
        Column(
            "HOST",
            "Host",
            10,
            lambda vm: vm_values.host(vm) or "",
            left=True,
            expands=True,
            on_server=by_text("HOSTNAME"),
        ),
        Column("TIME", "Time since it was created", 10, duration("STIME", "ETIME")),
        Column(
            "CLUSTER", "Cluster", 10, lambda vm: vm_values.cluster(vm) or "", left=True, extra=True
        ),
        Column(
            "IP",
            "Addresses",
            15,
            lambda vm: sections.addresses(*vm.iterfind("TEMPLATE/NIC")),
            left=True,
            adjusts=True,
            extra=True,
        ),
        *(each._replace(extra=True) for each in _USAGE),
    ),
    sections=sections.SECTIONS,
    commands=(
        *lifecycle.COMMANDS,
        *migration.COMMANDS,
        *devices.COMMANDS,
        *security.COMMANDS,
        *snapshots.COMMANDS,
        *configuration.COMMANDS,
        *schedules.COMMANDS,
        *backups.COMMANDS,
        UPDATE._replace(shown=("USER_TEMPLATE",)),
        RENAME,
        *ownership.COMMANDS,
        *ownership.locks("VM"),
    ),
    lists=("TEMPLATE/DISK", "TEMPLATE/NIC", "TEMPLATE/NIC_ALIAS", "HISTORY_RECORDS/HISTORY"),
)
