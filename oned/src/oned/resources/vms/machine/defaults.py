"""Looks up defaults for the attributes that a VM omits: in its host, its cluster, then the zone."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain

from oned.model.calls.call import Call
from oned.model.zones import Zone
from oned.resources.clusters import Cluster
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings import fields, io_limits
from oned.resources.settings.vm_settings.defaults import PINNED, SINGLES, VECTORS
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


class Defaults:
    """The defaults for a VM on a host. Malformed ones in a stored template are skipped."""

    def __init__(self, call: Call, vm: Vm, host: Host | None = None) -> None:
        """Read the templates of ``host``, by default the VM's own, and of its cluster and zone."""
        host = host or call.view(Host, vm.current_history.hid)
        holders = (host, call.view(Cluster, host.cluster_id), call.view(Zone, call.zone_id))
        self._templates = [holder.template for holder in holders]

    def has_any(self, names: Iterable[str]) -> bool:
        """Return True if the host, its cluster or the zone has an attribute of these names."""
        return not set(names).isdisjoint(chain(*(holder.names() for holder in self._templates)))

    def single(self, name: str) -> str:
        """Return the first valid default for a plain attribute, or "" if there is none."""
        values = (
            SINGLES[name].read(template.get(name), "")
            for template in self._templates
            if name in template
        )
        return next(filter(None, values), "")

    def layers(self, name: str) -> Iterator[dict[str, str]]:
        """Yield the valid items of the vector ``name`` in the host, the cluster and the zone."""
        for template in self._templates:
            if vector := template.vector(name):
                yield fields.valid_items(VECTORS[name], vector)

    def vector(self, name: str) -> dict[str, str]:
        """Return the merged default items of the vector ``name``. The host's take precedence."""
        return {
            key: value for items in reversed([*self.layers(name)]) for key, value in items.items()
        }

    def complete_disk(self, disk: Mapping[str, str]) -> Mapping[str, str]:
        """Return a DISK with defaults for its missing items, and with a compatible IO and CACHE.

        Related I/O limits all come from one source.
        """
        for items in self.layers("DISK"):
            decided = {
                key for group in io_limits.GROUPS if not group.isdisjoint(disk) for key in group
            }
            disk = {**{key: value for key, value in items.items() if key not in decided}, **disk}
        if disk.get("IO") == "native":
            is_direct = disk.get("CACHE", "none") in fields.DIRECT_CACHES
            return {"CACHE": "none", **disk} if is_direct else {**disk, "IO": "threads"}
        return disk


def pin(call: Call, vm: Vm, host: Host) -> bool:
    """Copy the hardware defaults for ``host`` into a VM that was never deployed.

    Returns True if any were copied. The VM's hardware then stays the same when the defaults change.
    """
    if vectors := to_pin(call, vm, host):
        hardware.store_defaults(vm, vectors)
    return bool(vectors)


def as_deployed(call: Call, vm: Vm, host: Host) -> Vm:
    """Return a copy of the VM with the defaults that ``pin`` would add; the VM itself if none."""
    if vectors := to_pin(call, vm, host):
        vm = replace(vm, spec=vm.spec.copy())
        hardware.store_defaults(vm, vectors)
    return vm


def to_pin(call: Call, vm: Vm, host: Host) -> dict[str, dict[str, str]]:
    """Return the hardware defaults that a first deployment on ``host`` would copy into the VM.

    They are keyed by attribute name. Returns {} if none apply, as for a VM that was deployed
    before.
    """
    if vm.record or hardware.is_legacy(vm):
        return {}
    defaults = Defaults(call, vm, host)
    if host.template.get("ARCH") != fields.ARM and not defaults.has_any(PINNED):
        return {}
    own = hardware.section(vm, "OS")
    vectors = {name: defaults.vector(name) for name in PINNED}
    system = vectors["OS"]
    if host.template.get("ARCH") == fields.ARM:
        system["ARCH"] = fields.ARM
    is_arm = hardware.implies_arm(own if hardware.names_architecture(own) else system)
    if is_arm != hardware.implies_arm(system):  # they are meant for other guests
        system.clear()
    if is_arm != system.get("MACHINE", "").startswith("virt"):
        system.pop("MACHINE", None)
    return vectors if any(vectors.values()) else {}
