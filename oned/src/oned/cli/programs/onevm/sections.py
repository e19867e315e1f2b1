"""The sections of ``onevm show``.

An operation in progress runs as a series of steps, which may send orders to hosts.
"""

lazy from lxml.etree import _Element

from oned.cli.declare import ownership, vm_values
from oned.cli.declare.program import (
    Column,
    Section,
)
from oned.cli.declare.values import duration, if_set, local_time, numbered, text
from oned.cli.programs.onevm import backups, schedules, security, snapshots
lazy from oned.model import work_phrases


def _cell(tag: str, width: int) -> Column:
    """Return a left-aligned column for the element ``tag``, with ``-`` if that is missing."""
    return Column(tag, "", width, text(tag, missing="-"), left=True)


def addresses(*nics: _Element) -> str:
    """Join the NICs' IPv4 and IPv6 addresses, except link-local ones, with commas; "-" if none."""
    ips = (nic.findtext(tag) for nic in nics for tag in ("IP", "IP6", "IP6_GLOBAL", "IP6_ULA"))
    return ",".join(filter(None, ips)) or "-"


_IP = Column("IP", "", 15, addresses, left=True, adjusts=True)


def _step(operation: _Element) -> str:
    """Return the name of the operation's current step, with a hint if the step has failed."""
    has_failed = operation.findtext("FAILED") == "1"
    return text("STEP")(operation) + (" (failed: see onevm recover --help)" if has_failed else "")


def _doing(entry: _Element) -> str:
    """Return in plain words what an order, or the current step of an operation, does."""
    if entry.tag == "ORDER":
        return work_phrases.of_order(text("ACTION")(entry))
    return work_phrases.of_step(text("KIND")(entry), text("STEP")(entry))


def _progress(operation: _Element) -> str | None:
    """Return the latest output line of each host that works on the operation, or None."""
    return "\n".join(line.text for line in operation.iterfind("ORDER/OUTPUT") if line.text) or None


SECTIONS = (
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
        beside_by=("ID", "HISTORY_RECORDS/HISTORY/CID"),
    ),
    Section(
        "OPEN ORDER {ID}",
        (
            ("DOING", _doing),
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
        "OPEN OPERATION {ID}",
        (
            ("OPERATION", text("KIND")),
            ("DOING", _doing),
            ("STEP", _step),
            ("REQUESTED BY", if_set("USER")),
            ("REQUESTED AT", local_time("SINCE")),
            ("PROGRESS", _progress),
        ),
        20,
        method="one.vm.operations",
        each="OPERATION",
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
    snapshots.OF_DISKS,
    Section(
        "VM NICS",
        rows=lambda vm: vm.findall("TEMPLATE/NIC") + vm.findall("TEMPLATE/PCI[NIC_ID]"),
        columns=(
            Column("ID", "", 3, text("NIC_ID")),
            _cell("NETWORK", 20),
            _cell("BRIDGE", 12),
            _IP,
            _cell("MAC", 17),
            Column("PCI_ID", "", 8, text("PCI_ID"), left=True),
        ),
        optional=True,
    ),
    Section(
        "VM ALIAS",
        rows="TEMPLATE/NIC_ALIAS",
        columns=(
            Column("ID", "", 3, text("NIC_ID")),
            *(_cell("PARENT", 12), _cell("NETWORK", 20), _IP, _cell("MAC", 17)),
        ),
        optional=True,
    ),
    *security.SECTIONS,
    snapshots.OF_SYSTEM,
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
    Section(
        "HIGH AVAILABILITY",
        (
            ("RESTART POLICY", if_set("POLICY")),
            # Scripts search this output for HOST, and expect one line.
            ("AFTER A FAILURE", lambda ha: vm_values.OUTLOOKS.get(ha.findtext("OUTLOOK", ""))),
            ("BECAUSE", lambda ha: ". ".join(it.text or "" for it in ha.iter("TEXT")) or None),
        ),
        20,
        padding=0,
        method="one.vm.ha",
        when=lambda vm: vm.findtext("STATE") == "3",
    ),
    schedules.SECTION,
    *backups.SECTIONS,
    Section("USER TEMPLATE", rows="USER_TEMPLATE/*", template="USER_TEMPLATE", optional=True),
    Section(
        "VIRTUAL MACHINE TEMPLATE",
        template="TEMPLATE",
        hidden=("DISK", "SNAPSHOT", "NIC", "NIC_ALIAS", "SCHED_ACTION", "SECURITY_GROUP_RULE"),
    ),
)
