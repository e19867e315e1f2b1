"""Leases the addresses of a reclaimed VM, and finds its networks, security groups and router.

After a restore, a VM is reclaimed from the copy of its definition that its host has. The ``Intake``
holds that VM, the draft, and the obstacles that an administrator must remove first.
"""

from collections.abc import Mapping

from oned.model import comparison
from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.common import checks, usage
from oned.resources.networks import filtering, holders, links, ranges, shared_leases, updates
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease
from oned.resources.networks.router_ports import PORTS, ROUTER
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters import gateway_rows, interfaces
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.network import nic_groups, nic_links, nics
from oned.resources.vms.operations import network_update
from oned.resources.zone.reclaiming.intake import Intake
from oned.template import Vector

Items = Mapping[str, str]

_ADDRESS = ("IP", "IP6", "MAC")
_FLOATING = "VROUTER_"
_SEGMENT = ("VN_MAD", "BRIDGE", "PHYDEV", "VLAN_ID", "OUTER_VLAN_ID")
"""A network that was created again must agree in these, or its guests would not meet this one."""


def book(intake: Intake) -> None:
    """Lease the VM's addresses, and rewrite its NICs to the IDs of this zone."""
    spec = intake.vm.spec
    router = _join_router(intake)
    for name in ("NIC", "NIC_ALIAS", "PCI", "NIC_DEFAULT"):
        devices = [dict(nic) for nic in spec.vectors(name)]
        for nic in devices:
            _find_groups(intake, nic, are_needed=name == "NIC")
            if "NETWORK_ID" in nic and "AR_ID" in nic:
                _connect(intake, nic, router)
        interfaces.replace(spec, devices, name)
    _end_lost_forwards(intake)


def _end_lost_forwards(intake: Intake) -> None:
    """End the forwards to NICs that the VM has lost or replaced since the restored point."""
    draft = intake.draft
    by_id = {nic["NIC_ID"]: nic for nic in nics.with_aliases(intake.vm)}
    for forward in draft.find(gateway_rows.FORWARDS, vm=intake.vm.oid):
        nic: Items = by_id.get(str(forward.nic_id), {})
        gateway = draft.get(gateway_rows.GATEWAYS, forward.router_id)
        networks = nic.get("NETWORK_ID"), nic.get("PARENT_NETWORK_ID")
        if (
            nic.get("IP") != forward.target
            or not gateway
            or str(gateway.network_id) not in networks
        ):
            gateway_rows.end_forward(draft, forward)
            intake.note(f"forward {forward.id} from {forward.address} has ended with its NIC")


def compare(intake: Intake) -> None:
    """List the VM as not updated in each network whose settings its NICs lack, and note that.

    The restore may have undone a change of the network. Following it unasked could cut a running
    guest off, or expose it.
    """
    for network in nics.networks(intake.call, intake.vm):
        if found := network_update.differences(intake.call, intake.vm, network):
            updates.defer(intake.draft, network.oid, intake.vm.oid)
            intake.note(
                f'it differs from network {network.oid} "{network.name}": it has'
                f" {', '.join(found)}. It gets the network's values once its guest is off, or with"
                f" onevnet recover {network.oid} --retry. To keep its own, update the network first"
            )


def _find_groups(intake: Intake, nic: dict[str, str], *, are_needed: bool) -> None:
    """Rewrite a NIC's security groups to this zone's IDs, and drop those that are missing.

    With ``are_needed``, a missing group is an obstacle, unless it had been deleted before the VM's
    record was written.
    """
    new_ids = {}
    for oid in sorted(filtering.group_ids(nic)):
        recorded = intake.reference(SecurityGroup, oid)
        if group := intake.find(SecurityGroup, oid):
            new_ids[oid] = group.oid
        elif are_needed and recorded.name:
            intake.block(
                f'create the security group "{recorded.name}" again with its rules, owned by'
                f" {intake.heir(recorded).name} (onesecgroup create, onesecgroup chown)"
            )
    if any(new_ids.get(oid) != oid for oid in filtering.group_ids(nic)):
        if (own := nic_groups.own_ids(nic)) is not None:
            mapped = {new_ids[it] for it in own & new_ids.keys()}
            nic[nic_groups.OWN] = filtering.listed(mapped) or NONE
        nic[filtering.GROUPS] = filtering.listed(set(new_ids.values()))
        if INHERITED in nic:
            nic[INHERITED] = nic[filtering.GROUPS] or NONE


def _connect(intake: Intake, nic: dict[str, str], router: VirtualRouter | None) -> None:
    """Point a NIC at its network in this zone and lease its addresses, or add obstacles.

    A virtual router's NIC also gets its port, and is added to ``router``.
    """
    vm = intake.vm
    former_id = int(nic["NETWORK_ID"])
    network = intake.find(Network, former_id) or intake.namesake(
        Network, former_id, intake.call.view(User, ONEADMIN)
    )
    if network is None:
        intake.block(_describe_network(intake, nic))
        return
    network = intake.draft.edit(Network, network.oid)
    is_routers = "VROUTER_ID" in vm.spec and interfaces.ROUTER_NIC_ID in nic and "PCI_ID" not in nic
    router_id = int(vm.spec.get("VROUTER_ID")) if is_routers else -1
    wanted = {} if is_routers and interfaces.takes_no_lease(nic) else {"": vm.oid}
    if is_routers and "VROUTER_AR_ID" in nic:
        wanted = {_FLOATING: holders.of(ObjectType.VROUTER, router_id), **wanted}
    leases = {prefix: _locate(intake, network, nic, prefix) for prefix in wanted}
    for prefix, lease in leases.items():
        if lease is None:
            return
        nic["AR_ID"] = nic[f"{prefix}AR_ID"] = str(lease.range.id)
    if network.oid != former_id or not intake.is_common(Network, former_id):
        _check_segment(intake, network, nic)
    _rename(intake, network, nic)
    if is_routers:
        if router:
            _add_to_router(intake, router, nic)
        intake.draft.put(PORTS, interfaces.port(router_id, nic, vm.oid))
    for prefix, lease in leases.items():
        assert lease is not None
        _take(intake, network, lease, wanted[prefix])


def _rename(intake: Intake, network: Network, nic: dict[str, str]) -> None:
    """Set a NIC's network name, IDs and version to those of ``network``, in place.

    The version is replaced because hosts count versions separately after each restore.
    """
    items = {
        "NETWORK": network.name,
        "NETWORK_ID": str(network.oid),
        "CLUSTER_ID": ",".join(map(str, sorted(network.clusters))),
    }
    if "PCI_ID" not in nic:
        items["PARENT_NETWORK_ID"] = str(network.parent_id) if network.is_reservation else ""
    if nic_links.VERSION in nic:
        items[nic_links.VERSION] = str(updates.version(intake.call, network.oid))
    for key in items:
        nic.pop(key, None)
    nic.update(checks.given(items))


def _listed(nic: Items, keys: tuple[str, ...], prefix: str = "") -> str:
    """Format those ``keys`` that a NIC has under ``prefix``, as in ``IP=..., MAC=...``."""
    return ", ".join(f"{key}={nic[prefix + key]}" for key in keys if prefix + key in nic)


def _describe_network(intake: Intake, nic: Items) -> str:
    """Return instructions for creating or reserving a NIC's missing network again."""
    recorded = intake.reference(Network, int(nic["NETWORK_ID"]))
    name = recorded.name or nic.get("NETWORK", "")
    address = _listed(nic, _ADDRESS, _FLOATING if interfaces.takes_no_lease(nic) else "")
    if parent := nic.get("PARENT_NETWORK_ID"):
        return (
            f'reserve the network "{name}" again from the former network {parent}, with the address'
            f" {address} (onevnet reserve, with --address_range and --ip or --mac), then give it"
            f" to {intake.heir(recorded).name} (onevnet chown)"
        )
    # A gateway is its guests' name server and router. Nothing else records that they had one.
    is_served = "DNS" in nic and nic["DNS"] == nic.get("GATEWAY")
    advice = f", and that has {nic['DNS']} too if that was its own gateway" if is_served else ""
    return (
        f'create the network "{name}" again, with {_listed(nic, _SEGMENT) or "its VLAN"} and an'
        f" address range that has {address}{advice} (onevnet create)"
    )


def _check_segment(intake: Intake, network: Network, nic: Items) -> None:
    """Add an obstacle if a network's driver, bridge, device or VLAN differs from the NIC's."""
    link = links.of(network, int(nic["AR_ID"]))
    keys = ("VLAN_ID",) if "PCI_ID" in nic else _SEGMENT
    if wrong := [key for key in keys if link.get(key, "") != nic.get(key, "")]:
        settings = ", ".join(f'{key}="{nic.get(key, "")}"' for key in wrong)
        intake.block(
            f'network {network.oid} "{network.name}" needs {settings}, as the guest has.'
            " Update it, or rename it and create the right one"
        )


def _locate(intake: Intake, network: Network, nic: Items, prefix: str) -> Lease | None:
    """Return the range and offset of a NIC's address, or add an obstacle and return None.

    ``prefix`` is empty for the NIC's own address, and VROUTER_ for its floating one.
    """
    address = {key: nic[prefix + key] for key in _ADDRESS if prefix + key in nic}
    key = next(iter(address))
    candidates = [
        lease
        for lease in ranges.matching(network.ranges, {key: address[key]})
        if all(
            name in address and ranges.matching([lease.range], {name: address[name]}) == [lease]
            for name in lease.range.firsts()
        )
    ]
    if not candidates:
        intake.block(
            f'add an address range to network {network.oid} "{network.name}" that has'
            f" {_listed(nic, _ADDRESS, prefix)} (onevnet addar)"
        )
        return None
    return min(candidates, key=lambda lease: str(lease.range.id) != nic[f"{prefix}AR_ID"])


def _take(intake: Intake, network: Network, lease: Lease, holder: int) -> None:
    """Lease an address to ``holder``, replacing any hold on it.

    Add an obstacle if something else uses it, also in an overlapping range. Shared ranges have no
    conflicts.
    """
    draft = intake.draft
    title = f"{_listed(lease.range.address(lease.offset), _ADDRESS)} in network {network.oid}"
    if lease.range.is_shared:
        # A router has one lease for all its VMs.
        key = network.oid, lease.range.id, lease.offset, holder
        row = draft.get(shared_leases.ROWS, *key)
        count = row.nics + 1 if row and holder >= 0 else 1
        draft.put(shared_leases.ROWS, shared_leases.SharedLease(*key, count))
        return
    for other, shift in ranges.Overlaps(network.ranges).of(lease.range):
        index = lease.offset + shift
        editor = LeaseEditor.of(draft, network.oid, other)
        current = editor.holder(index)
        claims = comparison.CLAIMS.drafted(
            draft, comparison.address_key(network.oid, other.id, index)
        )
        if claims and holder >= 0 and claims[0] < 0:
            intake.block(f"gateway {holders.split(claims[0])[1]} has its address {title} too")
        elif claims and holder >= 0:
            intake.block(f"the guest of VM {claims[0]} has its address {title} too", claims)
        elif current == holders.HELD:
            editor.free(index)
        elif current is not None and current != holder:
            kind, oid = holders.split(current)
            intake.block(
                f"free its address {title}, which is leased to {holders.TAGS[kind]} {oid}",
                [oid] if kind is ObjectType.VM else [],
            )
    LeaseEditor.of(draft, network.oid, lease.range).take(lease.offset, holder)


def _join_router(intake: Intake) -> VirtualRouter | None:
    """Add the VM to its virtual router, and return the router, or None if this zone has none.

    If the router is lost, its ID is reserved, and the VM keeps the floating addresses until it
    ends. Another router with that ID is an obstacle.
    """
    vm = intake.vm
    if "VROUTER_ID" not in vm.spec:
        return None
    oid = int(vm.spec.get("VROUTER_ID"))
    if intake.same(VirtualRouter, oid):
        router = intake.draft.edit(VirtualRouter, oid)
        router.vms.add(vm.oid)
        return router
    name = intake.reference(VirtualRouter, oid).name
    if intake.call.peek(VirtualRouter, oid):
        intake.block(f'delete virtual router {oid}, which has taken the ID of its router "{name}"')
    intake.draft.skip_ids(VirtualRouter.KIND.table, oid)
    intake.note(f'its virtual router "{name}" is unknown: it keeps its addresses without one')
    return None


def _add_to_router(intake: Intake, router: VirtualRouter, nic: Items) -> None:
    """Add a NIC that was attached after the backup to its router, with its port and quota usage.

    It replaces a different NIC with the same ID. If VMs still use that one, add an obstacle
    instead.
    """
    draft = intake.draft
    number = nic[interfaces.ROUTER_NIC_ID]
    prefixes = (_FLOATING, "FLOATING_", filtering.GROUPS)
    new = {key: value for key, value in nic.items() if key.startswith(prefixes)}
    new = checks.given(new, without=(interfaces.ROUTER_NIC_ID, interfaces.UNCOUNTED))
    new |= {"NIC_ID": number, "NETWORK": nic["NETWORK"], "NETWORK_ID": nic["NETWORK_ID"]}
    if former := next((own for own in router.nics if own["NIC_ID"] == number), None):
        identity = ("NETWORK_ID", *(_FLOATING + key for key in _ADDRESS))
        if all(former.get(key) == new.get(key) for key in identity):
            return
        network_id = int(former["NETWORK_ID"])
        ports = draft.find(PORTS, network_id=network_id, router_id=router.oid, nic_id=int(number))
        if users := [vm_id for *_, vm_id in ports if vm_id != ROUTER]:
            intake.block(
                f"detach NIC {number} of virtual router {router.oid}: it was replaced", users
            )
            return
        interfaces.release(draft, router.oid, former)
    usage.charge(draft, router.uid, router.gid, interfaces.quota_usage([new]), check=False)
    draft.put(PORTS, interfaces.port(router.oid, new))
    router.template.add("NIC", Vector(new))
