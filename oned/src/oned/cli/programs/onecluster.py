"""Declares ``onecluster``, which manages clusters of hosts, datastores and networks.

In the answer of ``one.cluster.ha``, the SUMMARY element is followed by one element for each host.
"""

from collections.abc import Callable

lazy from lxml.etree import _Element

from oned.cli.declare.parameters import Argument
from oned.cli.declare.program import (
    CREATE,
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    On,
    Program,
    Section,
    id_list,
    identity,
    name,
)
from oned.cli.declare.values import count, local_time, number, numbered, text
from oned.cli.declare.vm_values import OUTLOOKS
lazy from oned.template import cpu_models

_MEMBERS = (("HOSTS", "hosts"), ("VNETS", "networks"), ("DATASTORES", "datastores"))
_CORE = 100
_GIB = 2**20
_PLAN_STATE = numbered("STATE", "READY APPLYING DONE ERROR")
_ACTION = (
    Column("VM", "", 6, text("VM_ID")),
    Column("ACTION", "", 10, text("OPERATION"), left=True),
    Column("HOST", "", 6, text("HOST_ID")),
    Column("DS", "", 6, text("DS_ID")),
    Column("STATE", "", 8, _PLAN_STATE),
    Column("START_TIME", "", 16, local_time("TIMESTAMP")),
)


def _of_hosts(cluster: _Element, tag: str) -> list[_Element]:
    """Return the element ``tag`` of each of the cluster's hosts that the user may see."""
    return [
        element
        for host in cluster.iterfind("HOST_POOL/HOST")
        if host.findtext("CLUSTER_ID") == cluster.findtext("ID")
        for element in host.iterfind(tag)
    ]


def _best_cpu_model(cluster: _Element) -> str | None:
    """Return the best CPU model that all hosts have; None if it is unknown or a host is hidden."""
    templates = _of_hosts(cluster, "TEMPLATE")
    if len(templates) < len(cluster.findall("HOSTS/ID")):
        return None
    return cpu_models.best_common(template.findtext for template in templates) or None


def _mixed_vendors(cluster: _Element) -> str | None:
    """Return a warning if the hosts that do not emulate their CPU have several vendors."""
    vendors = {
        template.findtext("CPU_VENDOR", "")
        for template in _of_hosts(cluster, "TEMPLATE")
        if template.findtext("VM_MAD") != "qemu"
    } - {""}
    warning = "whatever its model, a running guest moves only to hosts of the same vendor"
    return f"{', '.join(sorted(vendors))}: {warning}" if len(vendors) > 1 else None


def _sum(show: Callable[[int, int], int], kind: str, unit: int) -> Callable[[_Element], str | None]:
    """Return a formatter for a cluster's total, occupied or available "CPU" or "MEM" (``kind``).

    The formatter divides each host's capacity and allocation by ``unit``, adds them up, and returns
    ``show(total, used)`` as text. It returns None if no host is listed.
    """

    def value(cluster: _Element) -> str | None:
        """Sum the capacity and allocation of the cluster's hosts, and format ``show(total, used)``.

        Return None if no host is listed.
        """
        shares = _of_hosts(cluster, "HOST_SHARE")
        amounts = [
            (number(share, f"TOTAL_{kind}") // unit, number(share, f"{kind}_USAGE") // unit)
            for share in shares
        ]
        if not amounts:
            return None
        return str(show(sum(total for total, _ in amounts), sum(used for _, used in amounts)))

    return value


def _by_host(summary: _Element, tag: str) -> str | None:
    """List each host's number of VMs in the element ``tag``, as "2 of host1"; None if all are 0."""
    counts = ((host.findtext("NAME"), number(host, tag)) for host in summary.itersiblings())
    return ", ".join(f"{vms} of {host}" for host, vms in counts if vms) or None


def _outlooks(summary: _Element) -> str | None:
    """Count the running VMs by what their host's failure would do; None if there are none."""
    counts = (
        (sum(number(host, tag) for host in summary.itersiblings()), words)
        for tag, words in OUTLOOKS.items()
    )
    listed = ", ".join(f"{vms} {words}" for vms, words in counts if vms)
    is_outdated = summary.findtext("OUTDATED") == "YES"
    return (listed and listed + " (without the latest changes)" * is_outdated) or None


def _unexamined(summary: _Element) -> str | None:
    """Count the VMs of the hosts that have no forecast yet; None if there are none."""
    vms = sum(int(host.findtext("UNEXAMINED", "0")) for host in summary.itersiblings())
    return f"{vms} of its VMs. Repeat this command to examine more" if vms else None


def _blocked(summary: _Element) -> str | None:
    """List how many VMs of each host should restart but cannot, as "2 of host1"; None if none."""
    listed = _by_host(summary, "BLOCKED")
    return listed and f"{listed}. See why with: onevm show"


def _without_agent(summary: _Element) -> str | None:
    """Return the comma-separated names of the hosts without a fence agent, or None."""
    hosts = (host for host in summary.itersiblings() if not host.findtext("FENCE_AGENT"))
    return ", ".join(host.findtext("NAME", "") for host in hosts) or None


def _with_unsafe_mounts(summary: _Element) -> str | None:
    """Return the comma-separated names of the hosts with unsafe NFS mounts, or None."""
    hosts = (host for host in summary.itersiblings() if host.findtext("UNSAFE_MOUNTS") == "YES")
    return ", ".join(host.findtext("NAME", "") for host in hosts) or None


def _membership(verb: str, noun: str, description: str) -> Command:
    """Declare a command such as ``addhost``, which adds or removes a member of a cluster."""
    member = Argument(f"{noun}id", of=noun)
    return Command(f"{verb}{noun}", description, "updated", On.ONE, parameters=(member,))


PROGRAM = Program(
    noun="cluster",
    plural="clusters",
    columns=(
        identity(),
        name(),
        *(Column(tag, f"Number of {what}", 10, count(f"{tag}/ID")) for tag, what in _MEMBERS),
    ),
    sections=(
        Section("CLUSTER {ID} INFORMATION", (("ID", text("ID")), ("NAME", text("NAME"))), 18),
        Section(
            "CLUSTER RESOURCES",
            (
                *(
                    (f"{word} {what}", _sum(show, kind, unit))
                    for what, kind, unit in (("CPUs", "CPU", _CORE), ("RAM", "MEM", _GIB))
                    for word, show in (
                        ("TOTAL", lambda total, _: total),
                        ("OCCUPIED", lambda _, used: used),
                        ("AVAILABLE", lambda total, used: total - used),
                    )
                ),
                ("BEST CPU MODEL", _best_cpu_model),
                ("CPU VENDORS", _mixed_vendors),
            ),
            beside="host",
            beside_by=("CLUSTER_ID", "ID"),
        ),
        Section("CLUSTER TEMPLATE", template="TEMPLATE"),
        *(id_list(tag, f"{tag}/ID") for tag, _ in _MEMBERS),
        Section("PLAN", (("STATE", _PLAN_STATE),), 18, rows="ACTION", columns=_ACTION, each="PLAN"),
        Section(
            "HIGH AVAILABILITY",
            (
                ("HA_POLICY", text("POLICY")),
                ("HA_BLOCKLIST", text("BLOCKLIST")),
                ("CAN LOSE ANY HOST", text("CAN_LOSE_A_HOST")),
                ("RUNNING VMS", _outlooks),
                ("NOT EXAMINED YET", _unexamined),
                ("CANNOT RESTART", _blocked),
                ("VMS WITHOUT ROOM", lambda summary: _by_host(summary, "WITHOUT_ROOM")),
                ("NO FENCE AGENT", _without_agent),
                ("UNSAFE NFS MOUNTS", _with_unsafe_mounts),
            ),
            18,
            method="one.cluster.ha",
            arguments=(True,),  # quick
            each="SUMMARY",
        ),
    ),
    commands=(
        CREATE,
        DELETE,
        UPDATE,
        RENAME,
        _membership("add", "host", "Move a host into a cluster."),
        _membership("del", "host", "Move a host from a cluster to the default one."),
        _membership("add", "datastore", "Add a datastore to a cluster."),
        _membership("del", "datastore", "Remove a datastore from a cluster."),
        _membership("add", "vnet", "Add a virtual network to a cluster."),
        _membership("del", "vnet", "Remove a virtual network from a cluster."),
        Command(
            "optimize",
            "Plan live migrations that balance or pack a cluster.\n\n"
            "'onecluster show' lists the plan. There is none if no migration would help.",
            "optimizing",
            On.ONE,
        ),
        Command("planexecute", "Start the migrations of a cluster's plan.", "applying", On.ONE),
        Command("plandelete", "Delete a cluster's plan.", "plan deleted", On.ONE),
    ),
    lists=("PLAN/ACTION",),
)
