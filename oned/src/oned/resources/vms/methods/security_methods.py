"""Attaches security groups to NICs, tracks where hosts need them, and shows what is in force."""

from collections.abc import Mapping
from functools import partial
from typing import Literal

from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.calls.registry import Registry, integer
from oned.model.common import verbs
from oned.model.pools import xml
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.networks import filtering
from oned.resources.secgroups import enforcement
from oned.resources.secgroups.model import (
    DEFAULT,
    ERRORS,
    MEMBERS,
    PORTS,
    WITHHELD,
    Member,
    Ports,
    SecurityGroup,
)
from oned.resources.vms import lifecycle
from oned.resources.vms.contextualization import network_settings
from oned.resources.vms.history import transitions
from oned.resources.vms.history.events import FIREWALL, Event, Stage
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.model import Vm
from oned.resources.vms.network import closed_nics, nic_groups, nics, security
from oned.resources.vms.steps.hotplug import devices


@WRITTEN.of(Vm)
def _update_rows(draft: Draft, vm: Vm) -> None:
    """Update a VM's security group memberships and firewall rows whenever the VM is written."""
    body = security.ports(draft.call, vm) if vm.record else ""
    if body or not vm.keeps_spec():
        _update_members(draft, vm)
        if vm.record:
            _update_ports(draft, vm, body)


def _update_members(draft: Draft, vm: Vm) -> None:
    """Make the VM's membership rows match the groups of its NICs. An ended VM has none."""
    groups = set() if vm.lifecycle_state is State.DONE else security.group_ids(vm)
    stored = {row.group_id for row in draft.find(MEMBERS, vm=vm.oid)}
    for oid in sorted(stored - groups):
        draft.delete(MEMBERS, vm.oid, oid)
    for oid in sorted(groups - stored):
        draft.put(MEMBERS, Member(vm.oid, oid), is_new=True)


def _update_ports(draft: Draft, vm: Vm, body: str) -> None:
    """Store ``body``, the JSON of the VM's NIC filters, in a firewall row for each of its hosts.

    The VM's rows for other hosts are deleted, and an empty ``body`` deletes all of them. If no host
    blocks the VM's NICs any longer, the message about that is removed from its ERROR.
    """
    placements = draft.find(PLACEMENTS, vm=vm.oid) if body else []
    hosts = {placement.host_id for placement in placements if not placement.is_stored}
    rows = draft.find(PORTS, vm=vm.oid)
    stored = {row.host_id: row.body for row in rows}
    for host_id in sorted(hosts | stored.keys()):
        if host_id not in hosts:
            draft.delete(PORTS, vm.oid, host_id)
        elif stored.get(host_id) != body:
            draft.put(PORTS, Ports(vm.oid, host_id, body))
    if any(row.is_confirmed == WITHHELD for row in rows):
        closed_nics.follow_rows(draft, vm)


def _migrate(draft: Draft, oid: int) -> None:
    """Record which NICs of VM ``oid`` follow their networks, and name the peers in its ports.

    Its security groups and guest settings stay as they are.
    """
    call = draft.call
    vm = Vm.load(call.reader, oid)
    if vm is None or vm.read_only or vm.lifecycle_state is State.DONE:
        return
    networks = {it.oid: it for it in nics.networks(call, vm)}
    inherits = network_settings.recognize(vm, networks)
    marked = nic_groups.recognize(vm, networks, partial(call.peek, SecurityGroup))
    if marked or inherits:
        nic_groups.store(draft.update(vm), marked)
    else:
        _update_rows(draft, vm)


DataMigration("nic-groups", Vm.KIND.rows, _migrate, Level.SAFE_DEFAULTS)


def register(registry: Registry) -> None:
    """Register ``one.vm.attachsg``, ``one.vm.detachsg`` and ``one.vm.firewall``."""
    manage = verbs.needed(Right.MANAGE, Vm.KIND)
    use = verbs.needed(Right.USE, SecurityGroup.KIND)
    for verb, rights, summary in (
        ("attach", (*manage, *use), "Add a security group to a NIC"),
        ("detach", manage, "Remove a security group from a NIC"),
    ):
        registry.write(
            f"one.vm.{verb}sg",
            partial(_change, attaches=verb == "attach"),
            *(integer("id"), integer("nic_id"), integer("secgroup_id")),
            rights=rights,
            summary=summary,
        )
    registry.read(
        "one.vm.firewall",
        _firewall,
        integer("id"),
        rights=verbs.needed(Right.USE, Vm.KIND),
        summary="The filters of each NIC and whether they are in force (not in OpenNebula)",
    )


def _change(call: Call, oid: int, nic_id: int, group_id: int, *, attaches: bool) -> int:
    """Attach a security group to a NIC, or detach it, and return the VM's ID.

    This needs no VM operation: every host that has the VM, or gets it, applies its firewall rows.
    """
    vm = call.load(Vm, oid)
    rights = [needs(lifecycle.right(call, "sg-attach"), vm, Vm.KIND)]
    nic = devices.find(vm, "NIC", nic_id)
    if attaches:
        network = nic_groups.network_of(call, nic or {})
        rights += nic_groups.rights(call, network, nic or {}, group_id)
    call.authorize(*rights)
    if nic is None:
        raise internal_error(f"VM {oid} doesn't have NIC id {nic_id}", attribute="NIC_ID")
    if vm.lifecycle_state is State.DONE:
        raise action_error(
            f"VM {oid} is in wrong state DONE",
            attribute="VM_ID",
            reason=wording.in_state(vm.lifecycle_state.name),
        )
    is_unfiltered = "VN_MAD" in nic and not filtering.is_filtered(nic)
    if attaches and is_unfiltered and group_id != DEFAULT and call.has(Level.SAFE_DEFAULTS):
        raise filtering.unenforced(nic, nic["NETWORK_ID"])
    if (items := nic_groups.toggled(call, nic, group_id, attaches=attaches)) is None:
        where = "already in" if attaches else "is not in"
        raise action_error(
            f"VM {oid} SG {group_id} {where} NIC {nic_id}",
            attribute="SECGROUP_ID",
            reason=f"The NIC {'already has' if attaches else 'does not have'} this security group",
        )
    groups = filtering.group_ids({**nic, **items})
    if attaches and DEFAULT in filtering.group_ids(nic) - groups:
        call.warn(f"Security group {group_id} replaces default. To keep both, attach default too.")
    nic_groups.warn_if_mute(call, nic, groups)
    with Draft(call) as draft:
        devices.update_nic(draft.update(vm), nic_id, items)
        done = "attached to" if attaches else "detached from"
        line = f"security group {group_id} {done} NIC {nic_id} by {call.caller.uname}"
        transitions.log(draft, vm, "I", line, Event(0, FIREWALL, Stage.STARTED).requested_by(call))
    return oid


def _firewall(call: Call, oid: int) -> str:
    """Handle ``one.vm.firewall``: return each NIC's filters and their status as XML."""
    vm = call.load_authorized(Vm, oid, Right.USE, lock=False)
    _, status = filter_status(call, vm)
    return f"<FIREWALL>{''.join(_nic(it, status) for it in vm.spec.vectors('NIC'))}</FIREWALL>"


def filter_status(call: Call, vm: Vm) -> tuple[Literal["open", "done", "failed"], str]:
    """Return how far the VM's host is with loading its filters, and a text such as "in force".

    The status stays "open" after an error on the host, because loading is retried.
    """
    row = PORTS.get(call.reader, vm.oid, vm.record.hid) if vm.record else None
    if row is None:
        return "done", "not deployed"
    if error := ERRORS.get(call.reader, row.host_id):
        # The text may quote the rules of other tenants.
        return "open", f"error: {error.message if call.caller.is_admin else 'ask an administrator'}"
    if row.is_confirmed == WITHHELD:
        return "failed", f"error: closed, because {closed_nics.REASON}"
    if enforcement.is_current(call, row):
        return "done", "in force"
    return "open", "outdated: waiting for the host"


def _nic(nic: Mapping[str, str], status: str) -> str:
    """Return a NIC element with the NIC's network, security groups, spoofing filters and STATUS.

    STATUS is ``status``, or says "not filtered" if the NIC's network driver applies no filters.
    """
    if "VN_MAD" in nic and not filtering.is_filtered(nic):
        status = f"not filtered: driver {filtering.driver_of(nic)}"
    fields = {key: nic.get(key, "") for key in ("NIC_ID", "NETWORK", *filtering.FIELDS)}
    return xml.record("NIC", fields | {"STATUS": status})
