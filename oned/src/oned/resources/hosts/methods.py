"""The methods of hosts; ``reactions.cluster_changes`` has those that also change their VMs."""

import re
from dataclasses import replace

from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, string
from oned.model.common import dependents, verbs
from oned.model.common.resource import Resource
from oned.model.pools.names import Flaw
from oned.resources import clusters
from oned.resources.clusters import DEFAULT, Cluster
from oned.resources.hosts import (
    fences,
    findings,
    inventory,
    inventory_xml,
    maintenance,
    records,
    reports,
)
from oned.resources.hosts.maintenance import Stage
from oned.resources.hosts.model import DISABLED, INIT, MONITORED, OFFLINE, Host
from oned.resources.settings import ha_settings, host_settings
from oned.resources.settings.vm_settings import defaults
from oned.template import Template, types

_STATUS = {1: DISABLED, 2: OFFLINE}
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,61}[A-Za-z0-9]")
_DRIVER = types.Pattern(r"[\w.-]{1,128}", "the name of a driver, such as kvm")
_SCHEMA = replace(
    host_settings.CLUSTER,
    guarded=("FENCE_PASSWORD",),  # it would be stored in clear text
    hinted=(*host_settings.CLUSTER.hinted, "FENCE_AGENT", "MIGRATION_ADDRESS"),
    fields={
        **host_settings.CLUSTER.fields,
        **host_settings.ONLY_FOR_CLUSTERS,
        **dict.fromkeys(ha_settings.POLICY, types.Misplaced("a VM, a cluster or in oned.conf")),
        **ha_settings.DEVICE,
        "MIGRATION_ADDRESS": types.IP,
        "IM_MAD": _DRIVER,
        "VM_MAD": _DRIVER,
    },
)


def _name_fault(name: str) -> Flaw | None:
    """Return why ``name`` is not a valid host name, or None if it is valid."""
    if _NAME.fullmatch(name):
        return None
    rule = (
        "has 2 to 63 letters, digits, '-', '.' or '_', and begins and ends with a letter or a digit"
    )
    return Flaw.of(f"Invalid HOSTNAME, it {rule}", f"A host's name {rule}")


def _delete_blocker(call: Call, host: Host) -> str | None:
    """Return why a host cannot be deleted (it is being fenced), or None."""
    if fence := fences.load(call.reader, host.oid):
        if any(job.has_orders for job in fence.jobs):
            return f"Can not remove a host while it is being fenced: see 'onehost show {host.oid}'"
    return None


def _cascade(draft: Draft, host: Host) -> None:
    """Remove a deleted host from its cluster, and delete its rows in other tables."""
    draft.edit(Cluster, host.cluster_id).hosts.discard(host.oid)
    maintenance.forget(draft, host)
    for table in (fences.FENCES, records.LEFTOVERS, records.BOOTS, records.ADDRESSES):
        draft.clear(table, host.oid)
    draft.clear(inventory.INVENTORIES, host.oid)
    draft.clear(findings.FINDINGS, host.oid)


def _updated(call: Call, host: Host, old: Template) -> None:
    """Validate a host's new template, and recompute its capacity.

    FENCE_STATE, FENCE_ERROR and MAINTENANCE_STATE are reset from the stored state, so an update
    cannot change them.
    """
    defaults.check(host, old)
    ha_settings.check_host(host.template)
    fences.show(host, fences.load(call.reader, host.oid))
    maintenance.show(host, maintenance.load(call, host.oid))
    host.follow(call.load(Cluster, host.cluster_id))


def _show(call: Call, oid: int, body: str) -> str:
    """Return a host's XML with its latest monitoring sample, PCI devices and NUMA nodes."""
    return inventory_xml.fill(call, oid, reports.with_sample(call, oid, body))


def _show_all(call: Call, oids: list[int], bodies: list[str]) -> list[str]:
    """Return each host's XML with its latest monitoring sample, PCI devices and NUMA nodes."""
    filled = inventory_xml.fill_all(call, oids, bodies)
    return [reports.with_sample(call, *each) for each in zip(oids, filled, strict=True)]


RESOURCE: Resource[Host] = Resource(
    noun="host",
    model=Host,
    verbs=("info", "list", "update", "rename", "delete"),
    long_verbs=("rename",),
    schema=_SCHEMA,
    name_fault=_name_fault,
    rename_right=Right.ADMIN,
    update_right=Right.ADMIN,
    delete_right=Right.ADMIN,
    delete_blocker=_delete_blocker,
    cascade=_cascade,
    after_update=_updated,
    show=_show,
    show_all=_show_all,
    normalize_template=Host.normalize_template,
)
dependents.declare(clusters.membership(Host))


def register(registry: Registry) -> None:
    registry.write(
        "one.host.allocate",
        _allocate,
        *(string("name"), string("im_mad"), string("vmm_mad"), integer("cluster_id")),
        rights=verbs.needed(Right.CREATE, Host.KIND),
        summary="Register a host",
    )
    registry.write(
        "one.host.status",
        _status,
        *(integer("id"), integer("status")),
        Parameter("bring_back", Type.BOOLEAN, default=False),
        rights=verbs.needed(Right.ADMIN, Host.KIND),
        summary="Enable (0) or disable (1) a host, or take it offline (2)",
    )
    registry.write(
        "one.host.flush",
        _flush,
        integer("id"),
        rights=verbs.needed(Right.ADMIN, Host.KIND),
        summary="Put a host into maintenance, which empties it (not in OpenNebula)",
    )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, name: str, im_mad: str, vm_mad: str, cluster_id: int) -> int:
    """Create a host in a cluster (the default one if negative), and return its ID."""
    wanted = [create(Host.KIND)]
    cluster = call.load(Cluster, DEFAULT if cluster_id < 0 else cluster_id)
    if cluster_id >= 0:
        wanted.append(needs(Right.ADMIN, cluster, Cluster.KIND))
    call.authorize(*wanted)
    with verbs.creating(Host.KIND):
        _check(name, im_mad, vm_mad)
        verbs.check_free_name(call, RESOURCE, name)
    host = Host(
        name=name,
        im_mad=im_mad,
        vm_mad=vm_mad,
        cluster_id=cluster.oid,
        cluster=cluster.name,
        template=clusters.nothing_reserved(),
    )
    host.normalize_template()
    with Draft(call) as draft:
        draft.update(cluster).hosts.add(draft.insert(host).oid)
    return host.oid


def _check(name: str, im_mad: str, vm_mad: str) -> None:
    """Refuse an invalid host name or an empty driver name."""
    if fault := _name_fault(name):
        raise internal_error(fault, attribute="NAME", reason=fault.reason)
    for driver, value in (("IM_MAD", im_mad), ("VMM_MAD", vm_mad)):
        if not types.bare(value):
            raise internal_error(f"{driver}_NAME cannot be empty.", attribute=driver)


def _status(call: Call, oid: int, status: int, bring_back: bool = False) -> int:
    """Enable (0) or disable (1) a host, or take it offline (2), and return ``oid``.

    Going offline resets the host's CPU and memory capacity to zero. Enabling it ends its
    maintenance, and with ``bring_back`` returns the VMs that have left. Disabling it or taking it
    offline interrupts such a return, and puts it back into maintenance.
    """
    host = call.load_authorized(Host, oid, Right.ADMIN)
    if status != 0 and status not in _STATUS:
        raise internal_error("Wrong status code", attribute="STATUS")
    upkeep = maintenance.load(call, oid)
    if bring_back and (status != 0 or not maintenance.can_bring_back(call, oid)):
        why = "is not being enabled" if status else "is not in maintenance"
        raise action_error(f"Cannot bring VMs back: {host.name} {why}", attribute="BRING_BACK")
    was_measured = host.state == DISABLED and host.share["TOTAL_CPU"] > 0
    host.state = _STATUS.get(status, MONITORED if was_measured else INIT)
    if host.state == OFFLINE:
        host.share.update(dict.fromkeys(("TOTAL_MEM", "TOTAL_CPU", "MAX_MEM", "MAX_CPU"), 0))
    fences.show(host, fences.load(call.reader, oid))
    with Draft(call) as draft:
        draft.update(host)
        if bring_back:
            maintenance.begin(draft, host, Stage.RETURNING)
        elif upkeep and upkeep.stage == Stage.RETURNING:
            if status != 0:
                maintenance.begin(draft, host, Stage.EMPTIED)
        elif status == 0:
            maintenance.end(draft, host)
    return oid


def _flush(call: Call, oid: int) -> int:
    """Disable a host unless it is offline, begin to empty it, and return ``oid``.

    If it is being emptied already, the VMs whose migration has failed are tried again.
    """
    host = call.load_authorized(Host, oid, Right.ADMIN)
    if host.state != OFFLINE:
        host.state = DISABLED
    has_work = host.vms or maintenance.gateways(call, host)
    with Draft(call) as draft:
        maintenance.begin(draft, draft.update(host), Stage.EMPTYING if has_work else Stage.EMPTIED)
    return oid
