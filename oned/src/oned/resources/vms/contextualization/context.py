"""A VM's CONTEXT: the variables that its guest reads from a CD-ROM."""

import re
from collections.abc import Mapping
from dataclasses import replace

from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.common import checks, sealing
from oned.resources.networks import Network
from oned.resources.vms import attributes
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context_paths, gate_tokens
from oned.resources.vms.contextualization.variables import Variables
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_settings, routers
from oned.resources.vms.origin import Origin
from oned.resources.vms.storage import file_images
from oned.template import Vector

_OF_NIC = (
    *("IP", "MAC", "IP6", "IP6_ULA", "EXTERNAL"),
    *("VROUTER_IP", "VROUTER_IP6", "VROUTER_MANAGEMENT"),
)
_OF_NETWORK = {
    "MASK": "NETWORK_MASK",
    "NETWORK": "NETWORK_ADDRESS",
    "MTU": "GUEST_MTU",
    "IP6_GATEWAY": "GATEWAY6",
    "IP6_PREFIX_LENGTH": "PREFIX_LENGTH",
    **{key: key for key in ("GATEWAY", "DNS", "SEARCH_DOMAIN", "METRIC", "METHOD", "ROUTES")},
    **{key: key for key in ("VLAN_ID", "IP6_METRIC", "IP6_METHOD")},
}
"""What follows ``ETHn_``, and the attribute of NIC, address range or network that it comes from."""

_OF_INTERFACE = re.compile(r"ETH[0-9]+_\w+")


def take(vm: Vm) -> dict[str, str] | None:
    """Remove CONTEXT from the VM's user template, and return its items, or None if it has none."""
    vectors = vm.template.vectors("CONTEXT")
    attributes.take(vm, "CONTEXT")
    return attributes.VECTORS["CONTEXT"].canonical(vectors[0]) if vectors else None


def resolve(
    draft: Draft, vm: Vm, given: dict[str, str], variables: Variables, origin: Origin
) -> Vector:
    """Return the CONTEXT to store for the items ``given``, with their variables expanded.

    Adds the NICs' settings if NETWORK = YES, and OneGate's if TOKEN = YES. Also records the images
    of FILES_DS and the token's signer in the VM, and adds to ``origin.warnings``. Raises
    ``Failure`` for an invalid item.
    """
    files = file_images.resolve_context(draft, vm, given.get("FILES_DS", ""))
    gate = gate_tokens.grant(draft.call, vm) if checks.is_yes(given, "TOKEN") else {}
    given = given | gate
    variables.override_context({"FILES_DS": files, **gate})
    with checks.inside("CONTEXT"), checks.within("CONTEXT"):
        switch = {"NETWORK": variables.context_item("NETWORK")}
        origin.warnings.extend(
            f"CONTEXT: {warning}" for warning in attributes.EXPANDED_CONTEXT.warnings(switch)
        )
        network = network_items(draft, vm) if checks.is_yes(switch, "NETWORK") else {}
        network |= routers.context_items(vm)
        variables.override_context(checks.given(network))
        resolved = Vector({key: variables.context_item(key) for key in given | network})
        if (paths := resolved.get("FILES", "")) != hardware.section(vm, "CONTEXT").get("FILES"):
            context_paths.check_variables(given.get("FILES", ""), paths)
            context_paths.check(draft.call, vm, paths)
        return resolved


def update(draft: Draft, vm: Vm, wanted: Mapping[str, str]) -> None:
    """Replace the CONTEXT of an existing VM with ``wanted``, keeping its TARGET and DISK_ID.

    Variables are expanded only in new and changed items. The network and OneGate items are added,
    and the images of FILES_DS are recorded, as for a new VM. Raises ``Failure`` for an invalid
    item, for items given to a VM without a context, and for a changed ETHn_ variable that the
    configuration forbids.
    """
    old = hardware.section(vm, "CONTEXT")
    items = attributes.VECTORS["CONTEXT"].canonical(wanted)
    if not old:
        if any(items.values()):
            raise internal_error("Virtual machine does not have context, cannot add a new one.")
        return
    items |= {key: old[key] for key in ("TARGET", "DISK_ID")}
    kept = {key: value for key, value in items.items() if old.get(key) == value}
    clear = replace(vm, template=vm.template.copy())
    sealing.unseal(draft.call, Vm.KIND, clear.template)
    variables = Variables(draft, clear, items)
    variables.override_context(kept)
    origin = Origin(template=vm.spec)
    resolved = resolve(draft, vm, items, variables, origin)
    draft.call.warn(*origin.warnings)
    overrides = {
        key: value
        for key, value in items.items()
        if _OF_INTERFACE.fullmatch(key) and key not in kept
    }
    if not checks.is_yes(resolved, "NETWORK"):
        overrides = {}
    elif overrides and not draft.call.config.context_allow_eth_updates:
        key = min(overrides)
        verb = "update" if key in old else "add"
        raise internal_error(f"Unable to {verb} {key}, update NIC to update network context")
    vm.spec.set("CONTEXT", Vector({**resolved, **kept, **overrides}))
    if overrides:
        _stop_following(vm, overrides)


def _stop_following(vm: Vm, overrides: Mapping[str, str]) -> None:
    """Record in the VM's NICs that the variables ``overrides`` no longer come from a network."""
    for name in ("NIC", "NIC_ALIAS"):
        nics = vm.spec.vectors(name)
        vm.spec.remove(name)
        for nic in nics:
            names = variables_of(nic)
            keys = [key for key in nic_settings.inherited_keys(nic) if names[key] not in overrides]
            items = {key: value for key, value in nic.items() if key != nic_settings.INHERITED}
            items |= checks.given({nic_settings.INHERITED: nic_settings.listed(keys)})
            vm.spec.add(name, Vector.stored(items))


def variables_of(nic: Mapping[str, str]) -> dict[str, str]:
    """Return the names of a NIC's variables, such as ETH0_MTU, by their attribute of networks."""
    return {name: _prefix(nic) + key for key, name in _OF_NETWORK.items()}


def set_variables(vm: Vm, variables: Mapping[str, str]) -> None:
    """Change some variables of the NICs in the VM's CONTEXT."""
    _replace(vm, {**hardware.section(vm, "CONTEXT"), **variables})


def describes_nics(vm: Vm) -> bool:
    """Return True if the context has NETWORK = YES, so that it includes the NICs' settings."""
    return checks.is_yes(hardware.section(vm, "CONTEXT"), "NETWORK")


def add_nic(draft: Draft, vm: Vm, nic: Mapping[str, str]) -> None:
    """Add the variables of a new NIC to the VM's CONTEXT, if that has NETWORK = YES."""
    if describes_nics(vm):
        items = _items(draft, nic) if "ALIAS_ID" in nic else checks.given(_items(draft, nic))
        _replace(vm, {**hardware.section(vm, "CONTEXT"), **items})


def remove_nic(vm: Vm, nic: Mapping[str, str]) -> None:
    """Remove the variables of a detached NIC from the VM's CONTEXT, if that has NETWORK = YES."""
    if describes_nics(vm):
        prefix = _prefix(nic)
        items = hardware.section(vm, "CONTEXT").items()
        _replace(vm, {key: value for key, value in items if not key.startswith(prefix)})


def remove_pci(vm: Vm, number: int) -> None:
    """Remove the address and network settings of a PCI device that was removed from the VM."""
    if items := hardware.section(vm, "CONTEXT"):
        kept = {key: value for key, value in items.items() if not key.startswith(f"PCI{number}_")}
        vm.spec.set("CONTEXT", Vector(kept))


def _replace(vm: Vm, items: dict[str, str]) -> None:
    """Set the VM's CONTEXT to ``items``, with the ETHn_ variables of all NICs normalized.

    Whether ETHn_IP is included depends on all NICs together. ``items`` is modified.
    """
    nics = {
        nic["NIC_ID"]: {
            key: items.pop(f"ETH{nic['NIC_ID']}_{key}", nic.get("IP", "") if key == "IP" else "")
            for key in (*_OF_NIC, *_OF_NETWORK)
        }
        for nic in vm.spec.vectors("NIC")
    }
    vm.spec.set("CONTEXT", Vector(items | _as_items(nics)))


def network_items(draft: Draft, vm: Vm) -> dict[str, str]:
    """Return the context variables, such as ETH0_IP, of all NICs, aliases and PCI NICs."""
    items = _as_items({nic["NIC_ID"]: _settings(draft, nic) for nic in vm.spec.vectors("NIC")})
    for alias in vm.spec.vectors("NIC_ALIAS"):
        items |= _items(draft, alias)
    for device in pci.nics(vm):
        items |= checks.given(_items(draft, device))
    return items


def _prefix(nic: Mapping[str, str]) -> str:
    """Return the prefix of a NIC's variables, such as ``ETH0_``, ``ETH0_ALIAS1_`` or ``PCI0_``."""
    if pci.is_nic(nic) and "PCI_ID" in nic:
        return f"PCI{nic['PCI_ID']}_"
    if "PARENT_ID" in nic and "ALIAS_ID" in nic:
        return f"ETH{nic['PARENT_ID']}_ALIAS{nic['ALIAS_ID']}_"
    return f"ETH{nic['NIC_ID']}_"


def _items(draft: Draft, nic: Mapping[str, str]) -> dict[str, str]:
    """Return the context variables of one NIC, with their full names such as ``ETH0_IP``."""
    return {_prefix(nic) + key: value for key, value in _settings(draft, nic).items()}


def _as_items(nics: dict[str, dict[str, str]]) -> dict[str, str]:
    """Flatten ``nics``, which maps each NIC_ID to its settings, into variables such as ETH0_MAC.

    If no NIC has a static IPv4 address, IP and the empty IP* settings are first deleted from
    ``nics``. They would keep cloud-init from using DHCP.
    """
    if all(nic["METHOD"] == "dhcp" or not nic["IP"] for nic in nics.values()):
        # cloud-init ignores METHOD. Any ETHn_IP* variable, even an empty one, makes it configure
        # every NIC statically, if need be with an address that it derives from the MAC.
        for settings in nics.values():
            del settings["IP"]
            for key in [key for key in settings if key.startswith("IP") and not settings[key]]:
                del settings[key]
    return {
        f"ETH{number}_{key}": value for number, nic in nics.items() for key, value in nic.items()
    }


def _settings(draft: Draft, nic: Mapping[str, str]) -> dict[str, str]:
    """Return a NIC's settings, such as IP and GATEWAY, from the NIC, its range and its network.

    Unknown ones are "".
    """
    if "NETWORK_ID" not in nic:  # until the scheduler has chosen one
        return dict.fromkeys((*_OF_NIC, *_OF_NETWORK), "")
    network = draft.edit(Network, int(nic["NETWORK_ID"]))
    range_id = int(nic["AR_ID"])
    own = {key: nic.get(key, "") for key in _OF_NIC}
    own["IP6"] = own["IP6"] or nic.get("IP6_GLOBAL", "")
    own["VROUTER_IP6"] = nic.get("VROUTER_IP6_GLOBAL", own["VROUTER_IP6"])
    inherited = network.attributes(range_id, _OF_NETWORK.values()) | checks.given(nic)
    return own | {key: inherited.get(name, "") for key, name in _OF_NETWORK.items()}
