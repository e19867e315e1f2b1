"""``onevm``; ``log`` is in ``commands``."""

from __future__ import annotations

from oned.cli.declare import ownership, vm_options, vm_values
from oned.cli.declare.parameters import Argument, Choice, Flag, Option, Placeholder
from oned.cli.declare.program import (
    RENAME,
    UPDATE,
    Column,
    Command,
    Program,
    Section,
    amount,
    create,
)
from oned.cli.declare.values import duration, if_set, joined, local_time, numbered, text

_SCHEDULE = ("--schedule", "--weekly", "--monthly", "--yearly", "--hourly", "--end")
_RECOVERIES = (
    Flag("", "--failure", "Treat the open operation as failed", 0),
    Flag("", "--success", "Treat the open operation as done", 1),
    Flag("", "--retry", "Repeat the operation that failed", 2),
    Flag("", "--delete", "Delete the VM and its disks", 3),
    Flag("", "--recreate", "Delete its disks and deploy it again", 4),
    Flag("", "--delete-db", "Delete the VM from the database only", 5),
)


def _action(verb: str, description: str, done: str, hard: str = "") -> Command:
    action = Flag("", "--hard", hard, f"{verb}-hard", verb) if hard else verb
    return Command(
        verb,
        description,
        done,
        method="action",
        parameters=(action, Placeholder.ID),
        later=_SCHEDULE,
    )


def _cell(tag: str, width: int) -> Column:
    return Column(tag, "", width, text(tag, missing="-"), left=True)


_SECTIONS = (
    Section(
        "VIRTUAL MACHINE {ID} INFORMATION",
        (
            *ownership.FACTS,
            ("STATE", vm_values.STATE),
            ("LCM_STATE", vm_values.LCM_STATE),
            ownership.LOCK_FACT,
            ("RESCHED", numbered("RESCHED", "No Yes")),
            ("HOST", vm_values.host),
            ("CLUSTER ID", vm_values.cluster_id),
            ("CLUSTER", vm_values.cluster),
            ("START TIME", local_time("STIME")),
            ("END TIME", local_time("ETIME")),
            ("DEPLOY ID", text("DEPLOY_ID", missing="-")),
        ),
        20,
        padding=0,
        beside="cluster",
    ),
    Section(
        "OPEN ORDER {ID}",
        (
            ("ACTION", text("ACTION")),
            # Scripts search this output for HOST, and expect one line.
            ("SENT TO", text("HOST")),
            ("SINCE", local_time("SINCE")),
            ("ATTEMPTS", text("ATTEMPTS")),
            ("LAST OUTPUT", if_set("OUTPUT")),
            ("NEXT", if_set("NEXT")),
        ),
        20,
        method="one.vm.orders",
        each="ORDER",
    ),
    Section(
        "VIRTUAL MACHINE MONITORING",
        rows=vm_values.metrics,
        columns=(
            Column("METRIC", "", 20, lambda metric: str(metric.tag), left=True),
            Column("VALUE", "", 15, vm_values.metric, left=True),
        ),
    ),
    ownership.permissions(20)._replace(padding=0),
    Section(
        "VM DISKS",
        rows=vm_values.disks,
        columns=(
            Column("ID", "", 3, text("DISK_ID")),
            _cell("DATASTORE", 10),
            _cell("TARGET", 6),
            Column("IMAGE", "", 35, vm_values.disk_image, left=True),
            Column("SIZE", "", 9, vm_values.disk_size, left=True),
            Column("TYPE", "", 4, lambda disk: disk.findtext("TYPE", "-").lower(), left=True),
            Column("SAVE", "", 4, text("SAVE", missing="-")),
        ),
        optional=True,
    ),
    Section(
        "VM NICS",
        rows="TEMPLATE/NIC",
        columns=(
            Column("ID", "", 3, text("NIC_ID")),
            _cell("NETWORK", 20),
            _cell("BRIDGE", 12),
            _cell("IP", 15),
            _cell("MAC", 17),
            Column("PCI_ID", "", 8, text("PCI_ID"), left=True),
        ),
        optional=True,
    ),
    Section(
        "VIRTUAL MACHINE HISTORY",
        rows="HISTORY_RECORDS/HISTORY",
        columns=(
            Column("SEQ", "", 3, text("SEQ")),
            Column("UID", "", 4, vm_values.unless_negative("UID"), left=True),
            Column("REQ", "", 5, vm_values.unless_negative("REQUEST_ID"), left=True),
            Column("HOST", "", 12, text("HOSTNAME"), left=True),
            Column("ACTION", "", 10, vm_values.ACTION, left=True),
            Column("DS", "", 4, text("DS_ID")),
            Column("START", "", 15, local_time("STIME")),
            Column("TIME", "", 11, duration("STIME", "ETIME")),
            Column("PROLOG", "", 10, vm_values.prolog_time),
        ),
        optional=True,
    ),
    Section("USER TEMPLATE", rows="USER_TEMPLATE/*", template="USER_TEMPLATE", optional=True),
    Section("VIRTUAL MACHINE TEMPLATE", template="TEMPLATE", hidden=("DISK", "NIC")),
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
    beside="cluster",
    columns=(
        *ownership.COLUMNS,
        Column("STAT", "State", 4, vm_values.short_state),
        Column("CPU", "Host CPUs reserved for it", 4, text("TEMPLATE/CPU")),
        amount("MEM", "Memory", "TEMPLATE/MEMORY", "M"),
        Column("HOST", "Host", 10, lambda vm: vm_values.host(vm) or "", left=True, expands=True),
        Column("TIME", "Time since it was created", 10, duration("STIME", "ETIME")),
        Column(
            "CLUSTER", "Cluster", 10, lambda vm: vm_values.cluster(vm) or "", left=True, extra=True
        ),
        Column(
            "IP",
            "Addresses",
            15,
            joined("TEMPLATE/NIC/IP", missing="-"),
            left=True,
            adjusts=True,
            extra=True,
        ),
    ),
    sections=_SECTIONS,
    commands=(
        create(vm_options.TEMPLATE, vm_options.HOLD)._replace(repeats=True),
        _action("hold", "Keep the scheduler from deploying pending VMs.", "put on hold"),
        _action("release", "Let the scheduler deploy VMs that are on hold.", "released"),
        Command(
            "deploy",
            "Start VMs on a host of your choice.",
            "deploying",
            parameters=(
                Argument("hostid", of="host"),
                Flag("-e", "--enforce", "Refuse if the host lacks the capacity"),
                Argument("datastoreid", of="datastore", default=-1),
                Option("-f", "--file", "file", "Networks for automatic interfaces", is_file=True),
            ),
        ),
        _action(
            "poweroff",
            "Shut VMs down. They keep their host, disks and addresses.",
            "shutting down",
            hard="Do not wait for the guest",
        ),
        _action("resume", "Start VMs that are powered off.", "resuming"),
        _action("reboot", "Reboot VMs.", "rebooting", hard="Reset, without asking the guest"),
        _action(
            "terminate",
            "Shut VMs down and delete them. Only persistent images keep their data.",
            "terminating",
            hard="Do not wait for the guest",
        ),
        Command(
            "recover",
            "Resolve an operation that failed or cannot finish.\n\n"
            "A change of leader does not need this.",
            "recovering",
            parameters=(Choice(_RECOVERIES),),
            later=("--interactive",),
        ),
        UPDATE._replace(shown=("USER_TEMPLATE",)),
        RENAME,
        *ownership.COMMANDS,
        *ownership.locks("VM"),
    ),
    lists=("TEMPLATE/DISK", "TEMPLATE/NIC", "HISTORY_RECORDS/HISTORY"),
    later=(
        *("migrate", "stop", "suspend", "undeploy", "resched", "unresched", "resize", "updateconf"),
        *(
            f"{device}-{verb}"
            for device in ("disk", "nic", "pci", "sg")
            for verb in ("attach", "detach")
        ),
        *(
            f"{kind}-{verb}"
            for kind in ("snapshot", "disk-snapshot")
            for verb in ("create", "revert", "delete", "list")
        ),
        *("disk-snapshot-rename", "disk-resize", "disk-saveas", "nic-update", "save"),
        *("backup", "backup-cancel", "backupmode", "restore", "exec", "exec-retry", "exec-cancel"),
        *("sched-update", "sched-delete", "create-chart", "update-chart", "delete-chart"),
        *("vmgroup-add", "vmgroup-del", "ssh", "port-forward", "vnc"),
    ),
)
