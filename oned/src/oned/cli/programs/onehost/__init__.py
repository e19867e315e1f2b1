"""Declares ``onehost``, which manages the machines that run VMs.

Continue with ``commands``, which adds ``create``, ``enable``, ``forceupdate``, ``sync``, and the
commands that the modules ``check``, ``flush``, ``monitoring``, ``prepare`` and ``trust`` implement.
``inventory`` has the sections about PCI devices and NUMA nodes. ``script`` builds the script that
prepares a host, and ``root_login`` runs it there.
"""

from collections.abc import Callable

lazy from lxml.etree import _Element

from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Program,
    Section,
    identity,
    name,
)
from oned.cli.declare.values import (
    Measure,
    Value,
    computed_size,
    figure,
    local_time,
    number,
    numerical,
    share,
    size,
    text,
    word,
)
from oned.cli.programs.onehost import inventory

_STATES = (
    ("INIT", "init"),
    ("MONITORING_MONITORED", "update"),
    ("MONITORED", "on"),
    ("ERROR", "err"),
    ("DISABLED", "dsbl"),
    ("MONITORING_ERROR", "retry"),
    ("MONITORING_INIT", "init"),
    ("MONITORING_DISABLED", "dsbl"),
    ("OFFLINE", "off"),
)
_LONG = {str(number): state for number, (state, _) in enumerate(_STATES)}
_SHORT = {str(number): state for number, (_, state) in enumerate(_STATES)}

STATE = word("STATE", _LONG)

_TOTAL_CPU = "HOST_SHARE/MAX_CPU"
_TOTAL_MEM = "HOST_SHARE/MAX_MEM"
_GIVEN_CPU = "HOST_SHARE/CPU_USAGE"
_GIVEN_MEM = "HOST_SHARE/MEM_USAGE"
_USED_CPU = "MONITORING/CAPACITY/USED_CPU"
_USED_MEM = "MONITORING/CAPACITY/USED_MEMORY"


def _rest(total: str, used: str, unit: str = "") -> Measure:
    """Return a formatter for the number at the XML path ``total`` minus the one at ``used``.

    Sizes have a ``unit``.
    """

    def amount(host: _Element) -> int:
        return number(host, total) - number(host, used)

    return computed_size(amount, unit) if unit else numerical(lambda host: str(amount(host)))


def _amounts(kind: str, used: str, show: Callable[[str], Value]) -> tuple[tuple[str, Value], ...]:
    """Return the labels and formatters for a host's total and used "CPU" or "MEM".

    ``used`` is the XML path of the measured usage, and ``show`` creates the formatter for a path.
    """
    return (
        ("  TOTAL", show(f"HOST_SHARE/TOTAL_{kind}")),
        ("  TOTAL +/- RESERVED", show(f"HOST_SHARE/MAX_{kind}")),
        ("  USED (REAL)", show(used)),
        ("  USED (ALLOCATED)", show(f"HOST_SHARE/{kind}_USAGE")),
    )


def _remaining_vms(maintenance: _Element) -> str:
    """Return a line for each VM that a maintenance has yet to move, with what it waits for."""
    vms = maintenance.iterfind("VM")
    return "\n".join(
        f"VM {vm.findtext('ID')}: {vm.findtext('TEXT')}"
        for vm in vms
        if vm.findtext("STANDING") not in ("MOVED", "GONE")
    )


def _set_status(command: str, status: int, description: str, done: str) -> Command:
    """Declare a command that disables hosts (``status`` 1) or sets them offline (2).

    ``done`` is the success message that ``--verbose`` prints.
    """
    return Command(command, description, done, method="status", parameters=(status,))


PROGRAM = Program(
    noun="host",
    plural="hosts",
    has_top=True,
    columns=(
        identity(),
        name(),
        Column("CLUSTER", "Cluster", 10, text("CLUSTER", missing="-"), left=True),
        Column("TVM", "Running virtual machines", 3, figure("HOST_SHARE/RUNNING_VMS")),
        Column("ALLOCATED_CPU", "CPU given to machines", 18, share(_GIVEN_CPU, _TOTAL_CPU)),
        Column(
            "ALLOCATED_MEM",
            "Memory given to machines",
            18,
            share(_GIVEN_MEM, _TOTAL_MEM, "K"),
            unitless=share(_GIVEN_MEM, _TOTAL_MEM),
        ),
        Column("STAT", "State", 4, word("STATE", _SHORT), left=True),
        *(
            Column(*column, extra=True)
            for column in (
                (
                    "ZVM",
                    "Zombie virtual machines",
                    3,
                    figure("TEMPLATE/TOTAL_ZOMBIES", missing="0"),
                ),
                ("TCPU", "CPU, in hundredths of a core", 4, figure(_TOTAL_CPU)),
                ("FCPU", "CPU that is idle", 4, _rest(_TOTAL_CPU, _USED_CPU)),
                ("ACPU", "CPU that is not given to machines", 4, _rest(_TOTAL_CPU, _GIVEN_CPU)),
                ("TMEM", "Memory", 7, size(_TOTAL_MEM)),
                ("FMEM", "Memory that is free", 7, _rest(_TOTAL_MEM, _USED_MEM, "K")),
                (
                    "AMEM",
                    "Memory not given to machines",
                    7,
                    _rest(_TOTAL_MEM, _GIVEN_MEM, "K"),
                ),
                ("REAL_CPU", "CPU in use", 18, share(_USED_CPU, _TOTAL_CPU)),
                ("REAL_MEM", "Memory in use", 18, share(_USED_MEM, _TOTAL_MEM, "K")),
            )
        ),
    ),
    sections=(
        Section(
            "HOST {ID} INFORMATION",
            (
                ("ID", text("ID")),
                ("NAME", text("NAME")),
                ("CLUSTER", text("CLUSTER", missing="-")),
                ("STATE", STATE),
                ("IM_MAD", text("IM_MAD")),
                ("VM_MAD", text("VM_MAD")),
                ("LAST MONITORING TIME", local_time("MONITORING/TIMESTAMP")),
            ),
            22,
        ),
        Section("HOST SHARES", (("RUNNING VMS", text("HOST_SHARE/RUNNING_VMS")),), 22),
        Section("MEMORY", _amounts("MEM", _USED_MEM, size), 22, apart=0),
        Section("CPU", _amounts("CPU", _USED_CPU, text), 22, apart=0),
        Section(
            "LOCAL SYSTEM DATASTORE #{ID} CAPACITY",
            tuple((f"{kind}:", size(f"{kind}_MB", "M")) for kind in ("TOTAL", "USED", "FREE")),
            22,
            each="HOST_SHARE/DATASTORES/DS",
        ),
        Section(
            "MAINTENANCE",
            (
                # Scripts search this output for STATE, and expect one line.
                ("STAGE", text("STATE")),
                ("VMS MOVED", lambda it: f"{number(it, 'MOVED')} of {number(it, 'TOTAL')}"),
            ),
            22,
            text=_remaining_vms,
            method="one.host.maintenance",
            when=lambda host: host.find("TEMPLATE/MAINTENANCE_STATE") is not None,
        ),
        Section("MONITORING INFORMATION", template="TEMPLATE"),
        *inventory.SECTIONS,
        Section("VIRTUAL MACHINES", rows="VMS/ID", lists_vms=True),
    ),
    commands=(
        DELETE,
        UPDATE,
        RENAME,
        _set_status("disable", 1, "Keep the scheduler from using hosts.", "disabled"),
        _set_status("offline", 2, "Take hosts out of service.", "offline"),
        Command(
            "fenced",
            "Confirm that hosts are powered off, so that their virtual machines may start"
            " elsewhere. If one still runs, they may run twice and corrupt their disks.",
            "fenced",
        ),
    ),
)
