"""Looks up what a VM's template leaves open: in its host, then its cluster, then the zone."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.model.zones import Zone
from oned.resources.clusters import Cluster
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings import fields, io_limits
from oned.resources.settings.vm_settings.defaults import PINNED, SINGLES, VECTORS
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


class Defaults:
    """The defaults for a VM on a host. Malformed ones, which level 3 stores, are skipped."""

    def __init__(self, call: Call, vm: Vm, host: Host | None = None) -> None:
        host = host or call.view(Host, vm.current_history.hid)
        holders = (host, call.view(Cluster, host.cluster_id), call.view(Zone, call.zone_id))
        self._templates = [holder.template for holder in holders]
        self._is_active = call.has(Level.OPERATIONS)

    def single(self, name: str) -> str:
        found = (SINGLES[name].read(it.get(name), "") for it in self._templates if name in it)
        return next(filter(None, found), "") if self._is_active else ""

    def layers(self, name: str) -> Iterator[dict[str, str]]:
        """Yield each holder's items of a vector, the host's first."""
        for template in self._templates if self._is_active or name == "CPU_MODEL" else ():
            if vector := template.vector(name):
                yield fields.valid_items(VECTORS[name], vector)

    def vector(self, name: str) -> dict[str, str]:
        return {key: it for items in reversed([*self.layers(name)]) for key, it in items.items()}

    def complete_disk(self, disk: Mapping[str, str]) -> Mapping[str, str]:
        for items in self.layers("DISK"):
            decided = {key for it in io_limits.GROUPS if not it.isdisjoint(disk) for key in it}
            disk = {**{key: it for key, it in items.items() if key not in decided}, **disk}
        if disk.get("IO") == "native":
            is_direct = disk.get("CACHE", "none") in fields.DIRECT_CACHES
            return {"CACHE": "none", **disk} if is_direct else {**disk, "IO": "threads"}
        return disk


def pin(call: Call, vm: Vm, host: Host) -> bool:
    """Record the default hardware before a VM's first deployment. Return whether there is any."""
    if found := to_pin(call, vm, host):
        hardware.store_defaults(vm, found)
    return bool(found)


def to_pin(call: Call, vm: Vm, host: Host) -> dict[str, dict[str, str]]:
    """Return the vectors that ``pin`` would record."""
    if vm.record or hardware.is_legacy(vm) or not call.has(Level.OPERATIONS):
        return {}
    defaults = Defaults(call, vm, host)
    own = hardware.section(vm, "OS")
    found = {name: defaults.vector(name) for name in PINNED}
    system = found["OS"]
    if host.template.get("ARCH") == fields.ARM:
        system["ARCH"] = fields.ARM
    is_arm = hardware.implies_arm(own if hardware.names_architecture(own) else system)
    if is_arm != hardware.implies_arm(system):  # they are meant for other guests
        system.clear()
    if is_arm != system.get("MACHINE", "").startswith("virt"):
        system.pop("MACHINE", None)
    return found if any(found.values()) else {}
