"""Resolves a VM's network interfaces, each with a lease."""

from __future__ import annotations

import re
from collections.abc import Mapping

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, not_supported
from oned.model.common import checks, references
from oned.resources.networks import leases
from oned.resources.networks.model import Network
from oned.resources.vms import attributes, hardware
from oned.resources.vms.attributes import OF_HOST
from oned.resources.vms.model import Vm
from oned.template import Vector

_NAMING = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
_DERIVED = (*OF_HOST, "ORDER", "PARENT_NETWORK_ID", "ATTACH")
_INHERITED = ("MTU", "METRIC", "METHOD", "GATEWAY", "DNS")


def resolve(draft: Draft, vm: Vm) -> list[dict[str, str]]:
    """Take the leases of a new VM and return its NICs."""
    defaults = next(iter(attributes.take(vm, "NIC_DEFAULT")), {})
    for key in _NAMING:
        if key in defaults:
            raise internal_error(f"Attribute {key} is not allowed inside NIC_DEFAULT.")
    if defaults:
        vm.spec.set("NIC_DEFAULT", Vector(defaults))
    return [_nic(draft, vm, number, nic) for number, nic in enumerate(attributes.take(vm, "NIC"))]


def resolve_another(draft: Draft, vm: Vm, written: Mapping[str, str]) -> dict[str, str]:
    """Resolve a validated NIC for an existing VM, and take its lease."""
    number = max((int(nic["NIC_ID"]) for nic in vm.spec.vectors("NIC")), default=-1) + 1
    return _nic(draft, vm, number, attributes.items("NIC", written))


def _nic(draft: Draft, vm: Vm, number: int, given: dict[str, str]) -> dict[str, str]:
    nic = checks.given({**hardware.section(vm, "NIC_DEFAULT"), **given}, without=_DERIVED)
    with checks.within(f"NIC {number}"):
        network = _network(draft, vm, nic)
    name = nic.get("NAME", "")
    nic["NAME"] = f"_{name}" if re.fullmatch(r"NIC[0-9]+", name) else name or f"NIC{number}"
    nic |= {"NIC_ID": str(number), "TARGET": f"one-{vm.oid}-{number}"}
    return _leased(draft, network, vm, nic)


def release(draft: Draft, vm: Vm) -> None:
    """Free the leases."""
    for nic in vm.spec.vectors("NIC"):
        leases.release(draft, vm.oid, nic)


def networks(call: Call, vm: Vm) -> list[Network]:
    """Those of a VM, without any that was deleted after its range was removed by force."""
    oids = sorted({int(nic["NETWORK_ID"]) for nic in vm.spec.vectors("NIC")})
    return [found for oid in oids if (found := Network.load(call.reader, oid))]


def _network(draft: Draft, vm: Vm, nic: dict[str, str]) -> Network:
    if "NETWORK" not in nic and "NETWORK_ID" not in nic:
        raise not_supported("A NIC without NETWORK or NETWORK_ID")
    network = draft.edit(Network, references.find_id(draft.call, Network.KIND, nic, vm.uid))
    draft.call.authorize(needs(Right.USE, network, Network.KIND))
    return network


def _leased(draft: Draft, network: Network, vm: Vm, nic: dict[str, str]) -> dict[str, str]:
    lease = leases.take(draft, network, vm.oid, nic)
    inherited = {key: network.attribute(lease.range.id, key) for key in (*OF_HOST, *_INHERITED)}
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
