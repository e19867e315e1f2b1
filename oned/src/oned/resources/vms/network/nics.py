"""Resolves a VM's NICs: leases an address for each, and adds the settings of its network.

An *automatic* NIC has NETWORK_MODE = auto, and is *unconnected* until a network is chosen for it.
"""

import re
from collections.abc import Mapping, Sequence

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error, not_supported
from oned.model.common import checks, references
from oned.resources.networks import bandwidth, definitions, gateways, leases, ranges, tenancy
from oned.resources.networks.model import Network
from oned.resources.vms import attributes
from oned.resources.vms.attributes import requirements
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.history import transitions
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import (
    nic_filters,
    nic_groups,
    nic_links,
    nic_settings,
    routers,
    security,
)
from oned.template import Vector, types
from oned.template.schema import misspelling_hint, nth

_NAMING = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
DERIVED = (
    *(*nic_links.DERIVED, *ranges.PORTS, "SHARED", "PCI_ID", nic_groups.OWN),
    *(nic_filters.INHERITED, nic_settings.INHERITED),
    *("ORDER", "PARENT_NETWORK_ID", "ATTACH", "ALIAS_IDS", "ALIAS_ID", "PARENT_ID"),
)
INHERITED = ("MTU", *nic_settings.ALWAYS_COPIED)

type _Nics = Sequence[Mapping[str, str]]


def resolve(draft: Draft, vm: Vm) -> dict[str, list[dict[str, str]]]:
    """Remove a new VM's NIC, PCI and NIC_ALIAS from its user template, and return them resolved.

    Takes their leases, and moves NIC_DEFAULT to ``vm.spec``. An automatic NIC gets no lease until
    its network is chosen.
    """
    defaults = next(iter(attributes.take(vm, "NIC_DEFAULT")), {})
    for key in _NAMING:
        if key in defaults:
            raise internal_error(
                f"Attribute {key} is not allowed inside NIC_DEFAULT.",
                attribute=f"NIC_DEFAULT/{key}",
            )
    if defaults:
        vm.spec.set("NIC_DEFAULT", Vector(defaults))
    nics = []
    wanted = attributes.take(vm, "NIC")
    for number, nic in enumerate(wanted):
        with checks.inside(nth("NIC", number, len(wanted))):
            nics.append(_first(draft, vm, number, nic))
    devices: list[dict[str, str]] = []
    for number, items in enumerate(wanted := attributes.take(vm, "PCI")):
        with checks.inside(nth("PCI", number, len(wanted))):
            devices.append(_pci(draft, vm, items, nics, devices))
    aliases: list[dict[str, str]] = []
    for number, items in enumerate(wanted := attributes.take(vm, "NIC_ALIAS")):
        with checks.inside(nth("NIC_ALIAS", number, len(wanted))):
            aliases.append(_alias(draft, vm, items, nics, aliases, devices))
    for nic in nics:
        nic.update(checks.given(alias_ids(nic["NIC_ID"], aliases)))
    for number, nic in enumerate(nics):
        _warn_of_same_mac(draft, vm, nic, nics[:number])
    return {"NIC": nics, "PCI": devices, "NIC_ALIAS": aliases}


def resolve_another(draft: Draft, vm: Vm, name: str, written: Mapping[str, str]) -> dict[str, str]:
    """Return the resolved items of a device that is attached to an existing VM. The caller adds it.

    ``name`` is NIC, PCI or NIC_ALIAS, and ``written`` has the user's validated items. An address is
    leased, except for a PCI device that is no NIC.
    """
    items = attributes.items(name, written)
    if name == "NIC":
        with checks.inside(name):
            nic = _nic(draft, vm, _next_id(with_aliases(vm), "NIC_ID"), items)
        _warn_of_same_mac(draft, vm, nic, vm.spec.vectors("NIC"))
        return nic
    nics, aliases, devices = map(vm.spec.vectors, ("NIC", "NIC_ALIAS", "PCI"))
    if name == "PCI":
        return _pci(draft, vm, items, [*nics, *aliases], devices)
    return _alias(draft, vm, items, nics, aliases, devices)


def _warn_of_same_mac(draft: Draft, vm: Vm, nic: Mapping[str, str], others: _Nics) -> None:
    """Warn if a NIC has the MAC of one of ``others``, as networks with the same range cause."""
    for other in others:
        if "MAC" in nic and nic["MAC"] == other.get("MAC"):
            text = (
                f"NICs {other['NIC_ID']} and {nic['NIC_ID']} have the same MAC, {nic['MAC']}, so"
                " the guest cannot tell them apart. Ask for another IP, or give one of the"
                " networks' address ranges another MAC"
            )
            transitions.warn(draft, vm, text)


def with_aliases(vm: Vm) -> list[Vector]:
    """Return the VM's connected NICs, its aliases, and its PCI devices with TYPE=NIC."""
    connected = [nic for nic in vm.spec.vectors("NIC") if "NETWORK_ID" in nic]
    return connected + vm.spec.vectors("NIC_ALIAS") + pci.nics(vm)


def unconnected(vm: Vm) -> list[Vector]:
    """The NICs with NETWORK_MODE = auto that have no network yet."""
    return [nic for nic in vm.spec.vectors("NIC") if "NETWORK_ID" not in nic]


def is_automatic(vm: Vm, given: Mapping[str, str]) -> bool:
    """Whether the scheduler is to choose a NIC's network."""
    nic = {**hardware.section(vm, "NIC_DEFAULT"), **given}
    return nic.get("NETWORK_MODE") == "auto" and not (nic.get("NETWORK") or nic.get("NETWORK_ID"))


def add_unconnected(draft: Draft, vm: Vm, given: dict[str, str]) -> None:
    """Add an automatic NIC to a VM whose other NICs are connected."""
    vm.spec.add("NIC", Vector(_first(draft, vm, _next_id(with_aliases(vm), "NIC_ID"), given)))


def connect(draft: Draft, vm: Vm, number: int, network_id: int) -> Vector:
    """Give an unconnected NIC its network and lease, and return it."""
    old = next((nic for nic in unconnected(vm) if nic["NIC_ID"] == str(number)), None)
    if old is None:
        raise action_error(f"NIC {number} does not wait for a network (NETWORK_MODE = auto)")
    kept = {key: old[key] for key in ("NAME", "ORDER", "ALIAS_IDS") if key in old}
    new = Vector(_nic(draft, vm, number, {**old, "NETWORK_ID": str(network_id)}) | kept)
    nics = vm.spec.vectors("NIC")
    vm.spec.remove("NIC")
    for nic in nics:
        vm.spec.add("NIC", new if nic == old else nic)
    return new


def alias_ids(nic_id: str, aliases: _Nics) -> dict[str, str]:
    """Return the ALIAS_IDS item of NIC ``nic_id``, which lists the NIC_IDs of its aliases."""
    return {"ALIAS_IDS": ",".join(it["NIC_ID"] for it in aliases if it["PARENT_ID"] == nic_id)}


def _next_id(devices: _Nics, key: str) -> int:
    """Return one more than the highest ``key`` among the devices, or 0 if none has it."""
    return max((int(device[key]) for device in devices if key in device), default=-1) + 1


@checks.inside("PCI")
def _pci(
    draft: Draft, vm: Vm, given: dict[str, str], nics: _Nics, devices: _Nics
) -> dict[str, str]:
    """Return the resolved items of the PCI device ``given``, and lease an address if it is a NIC.

    Its PCI_ID and NIC_ID follow those of the VM's existing ``nics`` and PCI ``devices``.
    """
    device = pci.resolve(_next_id(devices, "PCI_ID"), given)
    if not pci.is_nic(device):
        return device
    nic = _nic(draft, vm, _next_id([*nics, *devices], "NIC_ID"), device, pci_id=device["PCI_ID"])
    # NIC_DEFAULT and the network's bridge and filters apply only to virtual NICs.
    kept = {*device, *INHERITED, "NAME", "NIC_ID", "AR_ID", "CLUSTER_ID", "MAC", "VLAN_ID"}
    kept |= {nic_settings.INHERITED, *nic_settings.COPIED}
    return {
        key: value for key, value in nic.items() if key in kept or key.startswith(("IP", "NETWORK"))
    }


@checks.inside("NIC_ALIAS")
def _alias(  # noqa: PLR0917
    draft: Draft, vm: Vm, given: dict[str, str], nics: _Nics, aliases: _Nics, devices: _Nics
) -> dict[str, str]:
    """Lease an address for the alias ``given``, and return its resolved items.

    ``nics``, ``aliases`` and the PCI ``devices`` are the VM's existing ones, after which it is
    numbered. Raises ``Failure`` if its PARENT names none of ``nics``. Warns of security settings
    that differ from the parent's, since they do not apply.
    """
    carrier = next((nic for nic in nics if nic["NAME"] == given.get("PARENT")), None)
    if carrier is None:
        raise internal_error(
            f"NIC named {given.get('PARENT', '')} not found for alias. Set PARENT to the NAME of a"
            " NIC, such as NIC0",
            attribute="PARENT",
        )
    parent = carrier["NIC_ID"]
    number = _next_id([*nics, *aliases, *devices], "NIC_ID")
    name = given.get("NAME", "")
    siblings = [alias for alias in aliases if alias["PARENT_ID"] == parent]
    if re.fullmatch(r"NIC[0-9]+_ALIAS[0-9]+", name):
        name = f"_{name}"
    alias = _nic(draft, vm, number, given | {"NAME": name or f"NIC{parent}_ALIAS{number}"})
    security.check_alias(draft.call, alias, carrier, given)
    transitions.warn(draft, vm, *security.alias_warnings(alias, carrier, given))
    return alias | {"PARENT_ID": parent, "ALIAS_ID": str(_next_id(siblings, "ALIAS_ID"))}


def _first(draft: Draft, vm: Vm, number: int, given: dict[str, str]) -> dict[str, str]:
    """Return the items to store for the user's NIC ``given``, with ``number`` as its NIC_ID.

    An automatic NIC is only validated, and stays unconnected. Any other leases an address.
    """
    nic = {**hardware.section(vm, "NIC_DEFAULT"), **given}
    if not is_automatic(vm, given):
        return _nic(draft, vm, number, given)
    with checks.within(f"NIC {number}", is_in_reason=False):
        bandwidth.check(nic)
        requirements.check_nic(nic)
    choice = {key: nic.get(key, "") for key in ("NETWORK_MODE", "SCHED_REQUIREMENTS", "SCHED_RANK")}
    own = checks.given(given | choice, without=DERIVED)
    return own | {"NIC_ID": str(number), "NAME": _name(nic, number)}


def _name(nic: Mapping[str, str], number: int) -> str:
    """Return a NIC's NAME, by default ``NIC<number>``.

    A given name of that form gets a "_" prefix.
    """
    name = nic.get("NAME", "")
    return f"_{name}" if re.fullmatch(r"NIC[0-9]+", name) else name or f"NIC{number}"


def _nic(
    draft: Draft, vm: Vm, number: int, given: dict[str, str], *, pci_id: str = ""
) -> dict[str, str]:
    """Lease an address for the NIC ``number``, and return it with all inherited settings.

    ``pci_id`` is set for a PCI NIC. Raises ``Failure`` if the caller may not use its network or
    security groups, or no address is available.
    """
    nic = checks.given({**hardware.section(vm, "NIC_DEFAULT"), **given}, without=DERIVED)
    if pci_id:
        nic["PCI_ID"] = pci_id
    with checks.within(f"NIC {number}", is_in_reason=False):
        bandwidth.check(nic)
        network = _network(draft, vm, nic)
    nic["NAME"] = _name(nic, number)
    nic |= {"NIC_ID": str(number), "TARGET": f"one-{vm.oid}-{number}"}
    nic = nic_groups.resolved(draft.call, network, _leased(draft, network, vm, nic), given)
    nic = nic_filters.inherited(draft.call, network, vm, nic, given)
    nic = nic_links.inherited(draft.call, network, nic, given)
    return nic_filters.untagged(draft.call, network, nic)


def release(draft: Draft, vm: Vm) -> None:
    """Release the address leases of all the VM's NICs, aliases and PCI NICs."""
    for nic in with_aliases(vm):
        leases.release(draft, vm.oid, nic)


def networks(call: Call, vm: Vm) -> list[Network]:
    """Return the VM's networks, except any that was deleted after its range was removed by
    force.
    """
    oids = sorted({int(nic["NETWORK_ID"]) for nic in with_aliases(vm)})
    return [network for oid in oids if (network := call.peek(Network, oid))]


def _network(draft: Draft, vm: Vm, nic: dict[str, str]) -> Network:
    """Return the network that a NIC names, for editing. Raise ``Failure`` if it cannot be used."""
    if "NETWORK" not in nic and "NETWORK_ID" not in nic:
        if nic.get("NETWORK_MODE") == "auto":
            raise action_error(
                "NETWORK_MODE = auto is not for aliases or PCI devices. Name a network",
                attribute="NETWORK_MODE",
            )
        refusal = not_supported("A NIC without NETWORK or NETWORK_ID")
        hint = misspelling_hint(nic, "NETWORK", "NETWORK_ID") or ". Name a network"
        raise action_error(refusal.text + hint, attribute="NETWORK_ID")
    oid = references.find_id(draft.call, Network.KIND, nic, vm.uid, advises=True)
    network = draft.edit(Network, oid)
    tenancy.authorize_lease(draft.call, network)
    return network


def _address(draft: Draft, network: Network, vm: Vm, nic: dict[str, str]) -> dict[str, str]:
    """Lease an address from the network, and return AR_ID and the address items, such as IP."""
    is_router = "VROUTER_ID" in vm.spec
    lease = leases.take(draft, network, vm.oid, nic, is_router=is_router)
    if not is_router and (warning := gateways.unasked(network, nic, lease)):
        transitions.warn(draft, vm, warning)
    items = {"AR_ID": str(lease.range.id)}
    if lease.range.is_shared:
        mac = definitions.random_mac(draft.call, nic["TARGET"])
        items |= {"MAC": types.MAC.format(mac), "SHARED": "YES"}
    return items | lease.range.address(lease.offset)


def _leased(draft: Draft, network: Network, vm: Vm, nic: dict[str, str]) -> dict[str, str]:
    """Lease an address for ``nic``, and return a copy with the address and the network's settings.

    Those are its name, ID and clusters, and defaults such as GATEWAY. A virtual router's NIC is
    also recorded as a port of the router, and takes no lease if it is FLOATING_ONLY.
    """
    address = routers.connect(draft, vm, nic) or _address(draft, network, vm, nic)
    inherited = nic_settings.inherited(draft.call, network, int(address["AR_ID"]), nic)
    if network.is_reservation:
        inherited["PARENT_NETWORK_ID"] = str(network.parent_id)
    if "IP6" in address:  # Terraform reads these back. They are not leased, and have no effect.
        inherited |= {key: nic.get(key, "") for key in ranges.SLAAC}
    return {
        **checks.given(inherited),
        **checks.given(nic, without=ranges.ADDRESSES),
        **address,
        "NETWORK": network.name,
        "NETWORK_ID": str(network.oid),
        "CLUSTER_ID": ",".join(map(str, sorted(network.clusters))),
    }
