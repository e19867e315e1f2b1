"""The first page: capacity and its use, what needs attention, and what an empty zone lacks."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from oned.console import capacity, problems
from oned.console.capacity import Space
from oned.console.selection import Selection
from oned.console.views import summaries
from oned.console.views.base import Json, Paced
from oned.console.views.pools import POOLS
from oned.console.views.zone import ZoneView
from oned.model.common.lists import Chosen
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.datastores.model import Datastore, Type
from oned.resources.hosts.model import MONITORED, Host

LOAD_SECONDS = 10

_VMS = replace(
    POOLS["vms"],
    groups=("running", "busy", "pending", "waiting", "stopped", "failed"),
    group_of=summaries.VM_GROUP_OF_CODES | {State.PENDING.value: "pending"},
    newest_first=False,
)
_POOLS = {"vms": _VMS, **{name: POOLS[name] for name in ("hosts", "datastores", "images")}}


class _Host(NamedTuple):
    """What the sums need of a host. All pages share it, until the host changes."""

    state: int
    cluster: int
    share: dict[str, int]
    space: Space


def _host(body: str) -> _Host:
    host = Host.parse(body)
    space = Space(host.share["MAX_DISK"], host.share["FREE_DISK"], host.name)
    if host.vm_mad == DUMMY:
        space = space._replace(system=host.name)
    return _Host(host.state, host.cluster_id, host.share, space)


def _datastore(body: str) -> tuple[Datastore, Space | None]:
    store = Datastore.parse(body)
    return store, capacity.of_datastore(store)


class OverviewView(Paced):
    """Of the objects that the user may see. After the first read, only changed ones are parsed."""

    @cached_property
    def _lists(self) -> dict[str, Selection]:
        return {name: Selection(self.viewer, self.shared.cache, it) for name, it in _POOLS.items()}

    def changes(self) -> Hashable:
        lists = [selection.stamp() for selection in self._lists.values()]
        return *lists, self.shared.problems.version, self.viewer.every(LOAD_SECONDS)

    async def read(self) -> Json:
        tables = self.viewer.versions(Host.KIND.table, Datastore.KIND.table)
        self._basis = tables, self.viewer.every(LOAD_SECONDS)
        for each in self._lists.values():
            await each.refresh()
        counts = {name: it.counts() for name, it in self._lists.items()}
        shown = await self._shared_hardware()
        await self.shared.problems.refresh()
        has_datastore = shown.pop("has_datastore")
        return shown | {
            "vms": counts["vms"],
            "hosts": counts["hosts"],
            "attention": await problems.of_objects(self.viewer, self.shared.problems.affected),
            "has": not any(counts["vms"].values()) and self._basics(counts, has_datastore),
        }

    async def _shared_hardware(self) -> Json:
        """All administrators see the same. With 1,250 hosts, it is most of a read's cost."""
        viewer = self.viewer
        cache = self.shared.cache
        if not viewer.caller.is_admin:
            return await self._hardware()
        if (found := cache.result("hardware")) is None or found[0] != self._basis:
            cache.remember("hardware", found := (self._basis, await self._hardware()))
        return dict(found[1])

    async def _hardware(self) -> Json:
        hosts: dict[int, _Host] = await self._lists["hosts"].values(_host)
        found = await self._lists["datastores"].values(_datastore)
        stores: list[Datastore] = [store for store, _ in found.values()]
        serving = {oid: it for oid, it in hosts.items() if it.state == MONITORED}
        # Where all system datastores are shared, VMs have no use for the disks of hosts.
        local = {it for store in stores if not store.has_own_space for it in store.clusters}
        disks = {oid: it for oid, it in serving.items() if it.cluster in local}
        spaces = [space for _, space in found.values() if space]
        storage = capacity.total([*spaces, *(it.space for it in disks.values())])
        return self._sums(serving) | {
            "storage_mb": {"total": storage.total_mb, "used": storage.total_mb - storage.free_mb},
            "has_datastore": any(it.type == Type.IMAGE_DS and it.total_mb for it in stores),
        }

    def _sums(self, hosts: dict[int, _Host]) -> Json:
        """CPU is in hundredths of a core. ``used`` is None until a host's load is measured."""
        samples = self.viewer.services.observed.samples.hosts
        loads = [samples[oid] for oid in hosts if oid in samples]
        return {
            name: {
                "total": sum([it.share[f"MAX_{tag}"] for it in hosts.values()]),
                "booked": sum([it.share[f"{tag}_USAGE"] for it in hosts.values()]),
                "used": sum([getattr(it, f"used_{name}") for it in loads]) if loads else None,
            }
            for name, tag in (("cpu", "CPU"), ("memory_kb", "MEM"))
        }

    def _basics(self, counts: Json, has_datastore: bool) -> Json:
        """Tell which of the things that a first VM needs are there."""
        return {
            "hosts": any(counts["hosts"].values()),
            "datastores": has_datastore,
            "images": any(counts["images"].values()),
            **{pool: self._has_any(pool) for pool in ("networks", "templates")},
        }

    def _has_any(self, pool: str) -> bool:
        chosen: Chosen = self.viewer.read(*POOLS[pool].method).chosen
        reader = self.viewer.services.database.reader
        return bool(reader.rows(*chosen._replace(page=" LIMIT 1").ids()))


class HealthView(ZoneView):
    """What the first page shows of the Zone page. It is sent only when that changes."""

    def stamp(self) -> Hashable:
        return self.viewer.every(Paced.SECONDS)

    async def read(self) -> Json:
        zone = await super().read()
        roles = [server["role"] for server in zone["servers"]]
        return {"problems": zone["problems"], "notices": zone["notices"], "roles": roles}
