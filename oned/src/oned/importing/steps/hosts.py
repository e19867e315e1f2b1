"""Imports OpenNebula's hosts and clusters. A host's usage is recomputed from its VMs."""

from collections.abc import Mapping
from dataclasses import replace

import msgspec

from oned.agent.protocol.inventory import Device, Inventory, Node
from oned.config.restricted import IO_LIMITS
from oned.config.settings import ALWAYS_ENCRYPTED
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import Workspace
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.model.pools import encryption
from oned.resources.clusters import DEFAULT, Cluster, Member
from oned.resources.datastores import Datastore
from oned.resources.hosts import methods
from oned.resources.hosts.inventory import INVENTORIES
from oned.resources.hosts.model import DISABLED, DRIVERS, ERROR, INIT, MONITORED, OFFLINE, Host
from oned.resources.networks.model import Network
from oned.resources.settings import cluster_plans, host_settings
from oned.resources.settings.dedication_settings import Settings
from oned.resources.settings.vm_settings import defaults
from oned.resources.zone.activation import old_settings
from oned.template import Template, warnings
from oned.template.schema import Schema

_WHILE_MONITORING = {1: MONITORED, 5: ERROR, 6: INIT, 7: DISABLED}
_USAGE = ("CPU_USAGE", "MEM_USAGE", "DISK_USAGE", "RUNNING_VMS")


def read(space: Workspace) -> None:
    """Parse and check all clusters and hosts, and keep them in memory until ``store``.

    The hosts' PCI and NUMA inventories are written now.
    """

    def host(host: Host, element: Element) -> None:
        """Check a host, reset its usage, store its inventory, and keep it in memory.

        With an unsupported VM_MAD it becomes read-only and OFFLINE. If its cluster is missing, it
        joins the default one. Its fence credentials are encrypted.
        """
        host.state = _WHILE_MONITORING.get(host.state, host.state)
        if host.vm_mad not in DRIVERS:
            action = f"Move its VMs to a host with {', '.join(DRIVERS)}, and delete it."
            space.unsupported(host, f"VM_MAD {host.vm_mad} is not supported", action)
            host.state = OFFLINE
        elif host.im_mad not in DRIVERS:
            space.note(host, f"The probes of IM_MAD {host.im_mad} will not run")
        if host.cluster_id not in clusters:
            space.note(host, "Its cluster does not exist, so it joins the default one")
            host.cluster_id = DEFAULT
        host.cluster = clusters[host.cluster_id].name
        host.vms = set()
        host.share.update(dict.fromkeys(_USAGE, 0))
        _inventory(space, host, element)
        if not host.read_only:
            _check_template(space, host, methods.RESOURCE.schema)
        if cipher := space.target.cipher:
            encryption.seal(host.template, ALWAYS_ENCRYPTED["HOST"], cipher)
        space.hold(host)

    def cluster(cluster: Cluster, _element: Element) -> None:
        """Report the problems in a cluster's template, and keep the cluster in memory."""
        _check_template(space, cluster, host_settings.CLUSTER)
        space.hold(cluster)

    space.each(Cluster, cluster)
    clusters = space.held(Cluster)
    space.each(Host, host)


def _check_template(space: Workspace, holder: Host | Cluster, schema: Schema | None) -> None:
    """Report the invalid or ineffective attributes of a host or cluster.

    The object stays writable, so that they can be fixed.
    """
    command = f"one{holder.KIND.word} update {holder.oid}"
    concerns = list(old_settings.of_template(holder.template, command))
    for concern in concerns:
        severity = Severity.UNSUPPORTED if concern.is_loss else Severity.NOTE
        space.report(severity, holder, concern.problem, concern.action)
    named = " ".join(it.problem for it in concerns)
    for name in (it for it in holder.template.names() if f"{it}/" not in named):
        trial = replace(holder, template=Template.stored(holder.template.attributes(name)))
        try:
            if schema:
                checks.accept(schema, trial.template)
            if isinstance(trial, Cluster):
                cluster_plans.warn_of_unused(trial.template)
            defaults.check(trial, Template())
        except Failure as failure:  # A malformed DISK may be a limit.
            severity = Severity.UNSUPPORTED if name == "DISK" else Severity.NOTE
            space.report(severity, holder, failure.text, f"Change it with '{command}'.")
        else:
            if name != warnings.ATTRIBUTE and (text := trial.template.get(warnings.ATTRIBUTE)):
                is_limit = name == "DISK" and any(it in text for it in IO_LIMITS)
                severity = Severity.UNSUPPORTED if is_limit else Severity.NOTE
                space.report(severity, holder, text, f"Change it with '{command}'.")


def join_clusters(space: Workspace, member: Member) -> None:
    """Drop the clusters that do not exist from a datastore's or network's list."""
    space.recount(member, "clusters", member.clusters & space.held(Cluster).keys())


def store(space: Workspace) -> None:
    """Write the hosts, and the clusters with rebuilt lists of hosts, datastores and networks."""
    for host in space.held(Host).values():
        with space.reading(Host.KIND.root, host.oid):
            space.store(host)
    for cluster in space.held(Cluster).values():
        for name, model in (("hosts", Host), ("datastores", Datastore), ("vnets", Network)):
            held = space.held(model).values()
            space.recount(cluster, name, (it.oid for it in held if cluster.oid in it.cluster_ids))
        with space.reading(Cluster.KIND.root, cluster.oid):
            space.store(cluster)


def device(items: Mapping[str, str]) -> Device:
    """Convert the items of a PCI attribute to an entry of a host's inventory.

    Its IOMMU group is left empty, until the host's first monitoring report.
    """
    vendor, product, kind = (items.get(key, "") for key in ("VENDOR", "DEVICE", "CLASS"))
    names = [items.get(f"{key}_NAME", "") for key in ("VENDOR", "DEVICE", "CLASS")]
    node = items.get("NUMA_NODE", "")
    return Device(
        address=f"{items['DOMAIN']}:{items['BUS']}:{items['SLOT']}.{items['FUNCTION']}",
        ids=(vendor, product, kind),
        names=(names[0], names[1], names[2]),
        node=node if node.isdecimal() else "",
        group="",
        sriov=items.get("SRIOV", "no"),
    )


def _inventory(space: Workspace, host: Host, element: Element) -> None:
    """Write the PCI devices and NUMA nodes in a host's XML to the new database, if it has any.

    Add a note to the import's report if PCI_FILTER would hide some devices from VMs.
    """
    devices = [device(bodies.fields(it)) for it in element.iterfind("HOST_SHARE/PCI_DEVICES/PCI")]
    nodes = [_node(it) for it in element.iterfind("HOST_SHARE/NUMA_NODES/NODE")]
    if devices or nodes:
        body = msgspec.json.encode(Inventory(nodes=nodes, devices=devices)).decode()
        space.insert(INVENTORIES, [(host.oid, body)])
    settings = Settings.read(host.template, space.held(Cluster)[host.cluster_id].template)
    if hidden := sorted({":".join(it["ids"]) for it in devices if not settings.allows(it)}):
        problem = "Its PCI devices are offered to VMs only if PCI_FILTER names them"
        space.note(host, problem, f'Set PCI_FILTER="{",".join(hidden)}" in its template.')


def _node(element: Element) -> Node:
    """Convert the XML of a NUMA node to an entry of the host's inventory."""
    cores = [
        sorted({int(use.partition(":")[0]) for use in (core.findtext("CPUS") or "").split(",")})
        for core in element.iterfind("CORE")
    ]
    pages = map(bodies.fields, element.iterfind("HUGEPAGE"))
    nearest = [int(it) for it in (element.findtext("MEMORY/DISTANCE") or "").split()]
    return Node(
        id=int(element.findtext("NODE_ID") or 0),
        cores=cores,
        memory_kb=int(element.findtext("MEMORY/TOTAL") or 0),
        pages=[(int(it["SIZE"]), int(it["PAGES"])) for it in pages],
        distances=[nearest.index(oid) for oid in sorted(nearest)],
    )
