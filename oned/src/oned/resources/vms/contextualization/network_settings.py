"""Keeps the guest settings in a VM's NICs and context equal to those of their networks.

A setting follows the network unless the NIC or the context has its own value. A guest reads its
context when it boots, and would rerun its start script on a new CD. So they change between boots.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import Network, guest_settings, links, updates
from oned.resources.vms.contextualization import context
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_settings
from oned.resources.vms.network.nic_settings import INHERITED
from oned.template import Vector, types

_DEVICES = ("NIC", "NIC_ALIAS", "PCI")
_GATEWAYS = ("GATEWAY", "GATEWAY6")
_FLOATING = ("VROUTER_IP", "VROUTER_IP6", "VROUTER_IP6_GLOBAL", "VROUTER_IP6_ULA")


def before_boot(call: Call, vm: Vm) -> None:
    """Give a VM the settings of each network that lists it as not updated."""
    if call.has(Level.SAFE_DEFAULTS):
        for oid in sorted({_network_id(nic) for nic in _connected(vm)}):
            if updates.MARKS.get(call.reader, oid, vm.oid) and (network := call.peek(Network, oid)):
                follow(call, vm, network)


def followed(call: Call, vm: Vm, network: Network) -> Vm | None:
    """Return a copy of a VM with the network's settings, or None if it has them."""
    copy = replace(vm, spec=vm.spec.copy())
    return copy if follow(call, copy, network) else None


def needs_boot(vm: Vm, changed: Vm) -> bool:
    """Return True if only a new boot gives the VM's guest the settings of its ``followed`` copy."""

    def seen(it: Vm) -> object:
        """Return what a guest gets from its context CD and its virtual NICs."""
        variables = hardware.section(it, "CONTEXT").items()
        return (
            {key: value for key, value in variables if value and not key.endswith("_VLAN_ID")},
            [*map(nic_settings.offered_mtu, it.spec.vectors("NIC"))],
        )

    return seen(vm) != seen(changed)


def follow(call: Call, vm: Vm, network: Network) -> bool:
    """Write the network's settings into the VM's NICs and context. Return True if any changed."""
    if not call.has(Level.SAFE_DEFAULTS):
        return False
    old = hardware.section(vm, "CONTEXT") if context.describes_nics(vm) else Vector()
    variables = dict[str, str]()

    def updated(nic: Vector) -> Vector:
        """Return the NIC with the network's settings, and note its changed variables."""
        if _network_id(nic) != network.oid or (offered := _offered(network, nic)) is None:
            return nic
        names = context.variables_of(nic)
        marked = nic_settings.inherited_keys(nic)
        settings = {
            key: offered.get(key, "")
            for key in guest_settings.KEYS
            if key in marked
            or (key not in nic and old.get(names[key], "") in ("", offered.get(key)))
        }
        for key in _GATEWAYS:  # A router that became its own gateway would lose its way out.
            if settings.get(key) in {nic[it] for it in _FLOATING if it in nic}:
                del settings[key]
        for key, value in (settings | checks.given({"VLAN_ID": nic.get("VLAN_ID", "")})).items():
            if old and old.get(names[key], "") != value:
                variables[names[key]] = value
        items = nic_settings.items(settings)
        kept = {key: value for key, value in nic.items() if items.get(key) != ""}
        return Vector.stored(kept | checks.given(items))

    is_changed = _rewrite(vm, updated)
    if variables:
        context.set_variables(vm, variables)
    return is_changed or bool(variables)


def recognize(vm: Vm, networks: Mapping[int, Network]) -> bool:
    """Mark the inherited settings in the NICs of an upgraded or imported VM. Return True if any.

    A value in a NIC that differs from its network's counts as its own. No setting changes.
    """

    def marked(nic: Vector) -> Vector:
        """Return the NIC with INHERITED_SETTINGS."""
        network = networks.get(_network_id(nic))
        if INHERITED in nic or network is None or "AR_ID" not in nic:
            return nic
        offered = network.attributes(int(nic["AR_ID"]), guest_settings.KEYS)
        keys = [
            key
            for key, value in offered.items()
            if key not in nic or (key in nic_settings.ALWAYS_COPIED and nic[key] == value)
        ]
        return Vector.stored({**nic, INHERITED: nic_settings.listed(keys)}) if keys else nic

    return _rewrite(vm, marked)


def _rewrite(vm: Vm, change: Callable[[Vector], Vector]) -> bool:
    """Apply ``change`` to the VM's NICs, aliases and PCI devices. Return True if any changed."""
    is_changed = False
    for name in _DEVICES:
        old = vm.spec.vectors(name)
        if (new := [*map(change, old)]) != old:
            is_changed = True
            vm.spec.remove(name)
            for device in new:
                vm.spec.add(name, device)
    return is_changed


def _offered(network: Network, nic: Vector) -> dict[str, str] | None:
    """Return the guest settings of a NIC's address range, or None if that is gone."""
    range_id = types.Integer().read(nic.get("AR_ID", ""), -1)
    if not network.find_range(range_id):
        return None
    return guest_settings.of(network, range_id, links.of(network, range_id))


def _connected(vm: Vm) -> Iterator[Vector]:
    """Yield the VM's NICs, aliases and PCI devices that have a lease."""
    return (nic for name in _DEVICES for nic in vm.spec.vectors(name) if "AR_ID" in nic)


def _network_id(nic: Vector) -> int:
    """Return the ID of a device's network, or -1 if it has none."""
    return types.Integer().read(nic.get("NETWORK_ID", ""), -1)
