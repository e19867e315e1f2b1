"""Checks the VLAN IDs of networks, their reservations, and the ports of virtual routers."""

from collections.abc import Iterator

from oned.fsck.content import Content, Derived
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import NETWORK, NICS, ROUTER, VM, Key, Object
from oned.model.tables.repairs import Delete
from oned.template import types

_IDS = ("VLAN_ID", "OUTER_VLAN_ID")
_NIC = "TEMPLATE/NIC"
_ITSELF = -1

_CLAIMS = Derived(
    "vlan_claims",
    lambda network, vlan_id: f"VLAN ID {vlan_id} of network {network}",
    lambda network, _: [Key(NETWORK, network).unchanged],
)
_RESERVATIONS = Derived(
    "reservations",
    lambda oid, parent: f"reservation {oid} of network {parent}",
    lambda oid, _: [Key(NETWORK, oid).unchanged],
)
_CLOSED = Derived(
    "closed_networks",
    lambda oid: f"the closed network {oid}",
    lambda oid: [Key(NETWORK, oid).unchanged],
)
_PORTS = Derived(
    "vrouter_ports",
    lambda network, router, nic, vm: (
        f"NIC {nic} of virtual router {router} in network {network}"
        + ("" if vm == _ITSELF else f" on VM {vm}")
    ),
    lambda network, router, nic, vm: [
        Key(ROUTER, router).unchanged,
        Key(VM, vm).unchanged,
        Rows("vrouter_ports", (network, router, nic)),
    ],
)


def check(content: Content) -> Iterator[Finding]:
    """Yield findings where the tables derived from networks and routers disagree with them."""
    networks = content.pools[NETWORK]
    parents = {oid: each.number("PARENT_NETWORK_ID", -1) for oid, each in networks.items()}
    yield from content.compare(_RESERVATIONS, [it for it in parents.items() if it[1] >= 0])
    if content.has_rows:
        yield from _check_vlan_ids(content)
        yield from content.compare(
            _CLOSED, [(oid,) for oid, it in networks.items() if _is_closed(it)]
        )
    yield from _check_ports(content)
    yield from _check_gateways(content)
    for table in ("network_versions", "network_sweeps", "network_first_links"):
        yield from content.orphans(table, "network_id", NETWORK)


def _is_closed(network: Object) -> bool:
    """Return True if the network's EXPLICIT_ACCESS is yes, or is not a valid boolean."""
    text = network.first("TEMPLATE").text("EXPLICIT_ACCESS")
    return types.BOOLEAN.lenient("YES").canonical(text) == "YES"


def _vlan_ids(network: Object) -> set[int]:
    """Return the nonzero VLAN IDs and outer VLAN IDs of a network and its address ranges."""
    parts = (network, *network.each("AR_POOL/AR"))
    texts = (part.text(name).strip() for part in parts for name in _IDS)
    return {int(text) for text in texts if text.isdecimal()} - {0}


def _check_vlan_ids(content: Content) -> Iterator[Finding]:
    """Yield findings for wrong rows in ``vlan_claims``, and for duplicate automatic VLAN IDs."""
    networks = content.pools[NETWORK]
    automatic = dict[str, Key]()
    stored = content.select(_CLAIMS.table)
    # A network keeps its former IDs, which its VMs may still use.
    expected = [row for row in stored if row[0] in networks]
    for oid, network in networks.items():
        expected += [(oid, vlan_id) for vlan_id in sorted(_vlan_ids(network))]
        for name in _IDS:
            if name in network and network.is_yes(f"{name}_AUTOMATIC"):
                vlan_id = network.text(name)
                if (first := automatic.setdefault(vlan_id, network.key)) != network.key:
                    yield Finding(f"{first} and {network.key} have the automatic {name} {vlan_id}")
    yield from content.compare(_CLAIMS, expected, stored)


def _check_gateways(content: Content) -> Iterator[Finding]:
    """Yield findings for the rows of gateways whose router, network, VM or NIC is gone."""
    yield from content.orphans("gateways", "oid", ROUTER)
    yield from content.orphans("gateways", "network_id", NETWORK)
    yield from content.orphans("gateway_forwards", "router_id", ROUTER)
    yield from content.orphans("gateway_placements", "router_id", ROUTER, "duty != 'LEAVING'")
    for oid, vm_id, nic_id, target in content.select("gateway_forwards", "id, vm, nic_id, target"):
        vm = content.live_vms.get(vm_id)
        nics = vm.each(*NICS) if vm else ()
        if not any(it.text("NIC_ID") == str(nic_id) and it.text("IP") == target for it in nics):
            yield Finding(
                f"forward {oid} leads to NIC {nic_id} of VM {vm_id}, which does not have {target}",
                (Delete("gateway_forwards", (oid,)),),
                (Key(VM, vm_id).unchanged,),
            )


def _check_ports(content: Content) -> Iterator[Finding]:
    """Yield findings where ``vrouter_ports`` differs from the NICs of routers and their VMs."""
    stored = set(content.select(_PORTS.table))
    expected = [
        (nic.number("NETWORK_ID"), router, nic.number("VROUTER_NIC_ID"), oid)
        for oid, vm in content.live_vms.items()
        if (router := vm.first("TEMPLATE").number("VROUTER_ID", -1)) >= 0
        for nic in vm.each(_NIC)
        if "VROUTER_NIC_ID" in nic
    ]
    on_vms = {row[:3] for row in expected}
    for oid, virtual_router in content.pools[ROUTER].items():
        for nic in virtual_router.each(_NIC):
            router_port = nic.number("NETWORK_ID"), oid, nic.number("NIC_ID"), _ITSELF
            if (
                router_port in stored or router_port[:3] not in on_vms
            ):  # Otherwise it is being detached.
                expected.append(router_port)
    yield from content.compare(_PORTS, expected, sorted(stored))
