"""A new VM's network interfaces, each with a lease."""

from __future__ import annotations

import re

from oned.methods import checks, references
from oned.methods.access import needs
from oned.methods.call import Call
from oned.methods.draft import Draft
from oned.methods.failures import internal, later
from oned.resources.networks import ranges
from oned.resources.networks.model import Network, check_link
from oned.resources.vms import hardware
from oned.resources.vms.model import Vm
from oned.state.permissions import Right
from oned.template import Vector

NICS_MAX = 8

LATER = ("SCRIPT", "FLOATING_IP", "FLOATING_ONLY", "PARENT")

_NAMING = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
_OF_HOST = ("VN_MAD", "BRIDGE", "BRIDGE_TYPE", "PHYDEV")
"""Always the network's: the right to use one network gives no access to another bridge."""
_INHERITED = ("MTU", "METRIC", "METHOD", "GATEWAY", "DNS")


def resolve(draft: Draft, vm: Vm) -> list[dict[str, str]]:
    """Take the leases; the NICs."""
    (defaults,) = hardware.take(vm, "NIC_DEFAULT", most=1) or [{}]
    for key in _NAMING:
        if key in defaults:
            raise internal(f"Attribute {key} is not allowed inside NIC_DEFAULT.")
    if defaults:
        vm.spec.set("NIC_DEFAULT", Vector(defaults))
    nics = []
    for number, given in enumerate(hardware.take(vm, "NIC", most=NICS_MAX)):
        nic = checks.given(defaults | given, without=(*_OF_HOST, "ORDER", "PARENT_NETWORK_ID"))
        with checks.within(f"NIC {number}"):
            _check(nic)
            network = _network(draft, vm, nic)
        name = nic.get("NAME", "")
        nic["NAME"] = f"_{name}" if re.fullmatch(r"NIC[0-9]+", name) else name or f"NIC{number}"
        nic |= {"NIC_ID": str(number), "TARGET": f"one-{vm.oid}-{number}"}
        nics.append(_leased(network, vm, nic))
    return nics


def release(draft: Draft, vm: Vm) -> None:
    """Free the leases."""
    for network in networks(draft.call, vm):
        ranges.release(draft.edit(Network, network.oid).ranges, vm.oid)


def networks(call: Call, vm: Vm) -> list[Network]:
    """Those of a VM, without any that was deleted after its range was removed by force."""
    oids = sorted({int(nic["NETWORK_ID"]) for nic in vm.spec.vectors("NIC")})
    return [found for oid in oids if (found := Network.load(call.reader, oid))]


def _check(nic: dict[str, str]) -> None:
    if nic.get("NETWORK_MODE", "").lower() in {"auto", "dummy"}:
        raise later(f"NETWORK_MODE={nic['NETWORK_MODE']}")
    if "NETWORK" not in nic and "NETWORK_ID" not in nic:
        raise later("A NIC without NETWORK or NETWORK_ID")
    checks.refuse_later(nic, *LATER)
    check_link(nic)
    checks.choose(nic, "MODEL", "virtio", "e1000", "e1000e", "rtl8139", "vmxnet3")
    hardware.check_queues(nic, "VIRTIO_QUEUES")


def _network(draft: Draft, vm: Vm, nic: dict[str, str]) -> Network:
    network = draft.edit(Network, references.find_id(draft.call, Network.KIND, nic, vm.uid))
    draft.call.authorize(needs(Right.USE, network, Network.KIND))
    return network


def _leased(network: Network, vm: Vm, nic: dict[str, str]) -> dict[str, str]:
    if "IP" in nic or "MAC" in nic:
        lease = ranges.take(network.ranges, vm.oid, ranges.matching(network.ranges, nic))
    else:
        lease = ranges.take_next(network.ranges, vm.oid)
    if lease is None:
        raise internal(f"Cannot get IP/MAC lease from virtual network {network.oid}.")
    inherited = {key: network.attribute(lease.range.id, key) for key in (*_OF_HOST, *_INHERITED)}
    return {
        **checks.given(inherited),
        **nic,
        **lease.range.address(lease.offset),
        "AR_ID": str(lease.range.id),
        "NETWORK": network.name,
        "NETWORK_ID": str(network.oid),
        "CLUSTER_ID": ",".join(map(str, sorted(network.clusters))),
        "SECURITY_GROUPS": "0",
    }
