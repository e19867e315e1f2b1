"""The views of the console's start page: capacity, problems, and what an empty zone lacks."""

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
    """The parts of a host that the totals need.

    It is cached for all pages until the host changes.
    """

    state: int
    cluster: int
    share: dict[str, int]
    space: Space


def _host(body: str) -> _Host:
    """Extract a host's state, cluster, capacity and disk space from its stored XML."""
    host = Host.parse(body)
    space = Space(host.share["MAX_DISK"], host.share["FREE_DISK"], host.name)
    if host.vm_mad == DUMMY:
        space = space._replace(system=host.name)
    return _Host(host.state, host.cluster_id, host.share, space)


def _datastore(body: str) -> tuple[Datastore, Space | None]:
    """Parse a datastore's XML, and return the datastore and its measured space.

    The space is None for backup, unmeasured and per-host datastores, which the zone's total omits.
    """
    store = Datastore.parse(body)
    return store, capacity.of_datastore(store)


class OverviewView(Paced):
    """Sums up the objects that the user may see. Later reads parse only the changed ones."""

    @cached_property
    def _lists(self) -> dict[str, Selection]:
        """The selections of the user's visible VMs, hosts, datastores and images, by list name."""
        return {
            name: Selection(self.viewer, self.shared.cache, pool) for name, pool in _POOLS.items()
        }

    def changes(self) -> Hashable:
        """Return a value that changes with the objects and problems, and every ``LOAD_SECONDS``."""
        lists = [selection.stamp() for selection in self._lists.values()]
        return *lists, self.shared.problems.version, self.viewer.every(LOAD_SECONDS)

    async def read(self) -> Json:
        """Return capacity totals, VM and host counts by state, and the objects with problems.

        If there are no VMs, ``has`` says which prerequisites for a first one exist.
        """
        tables = self.viewer.versions(Host.KIND.table, Datastore.KIND.table)
        self._basis = tables, self.viewer.every(LOAD_SECONDS)
        for selection in self._lists.values():
            await selection.refresh()
        counts = {name: selected.counts() for name, selected in self._lists.items()}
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
        """Return the CPU, memory and storage totals from ``_hardware``, cached for administrators.

        Administrators all see the same totals, and share one result. With 1,250 hosts, computing it
        takes most of the view's time.
        """
        viewer = self.viewer
        cache = self.shared.cache
        if not viewer.caller.is_admin:
            return await self._hardware()
        if (cached := cache.result("hardware")) is None or cached[0] != self._basis:
            cache.remember("hardware", cached := (self._basis, await self._hardware()))
        return dict(cached[1])

    async def _hardware(self) -> Json:
        """Return the CPU, memory and storage totals of the visible monitored hosts and datastores.

        Backup datastores do not count, nor do the disks of hosts whose system datastores are all
        shared. ``has_datastore`` says whether an image datastore has reported its space.
        """
        hosts: dict[int, _Host] = await self._lists["hosts"].values(_host)
        datastores = await self._lists["datastores"].values(_datastore)
        stores: list[Datastore] = [store for store, _ in datastores.values()]
        serving = {oid: host for oid, host in hosts.items() if host.state == MONITORED}
        # Where all system datastores are shared, VMs have no use for the disks of hosts.
        local = {
            cluster for store in stores if not store.has_own_space for cluster in store.clusters
        }
        disks = {oid: host for oid, host in serving.items() if host.cluster in local}
        spaces = [space for _, space in datastores.values() if space]
        storage = capacity.total([*spaces, *(host.space for host in disks.values())])
        return self._sums(serving) | {
            "storage_mb": {"total": storage.total_mb, "used": storage.total_mb - storage.free_mb},
            "has_datastore": any(
                store.type == Type.IMAGE_DS and store.total_mb for store in stores
            ),
        }

    def _sums(self, hosts: dict[int, _Host]) -> Json:
        """Return the total, allocated (``booked``) and used CPU and memory of these hosts.

        CPU is in hundredths of a core. ``used`` is None until a host's load is measured.
        """
        samples = self.viewer.services.observed.samples.hosts
        loads = [samples[oid] for oid in hosts if oid in samples]
        return {
            name: {
                "total": sum([host.share[f"MAX_{tag}"] for host in hosts.values()]),
                "booked": sum([host.share[f"{tag}_USAGE"] for host in hosts.values()]),
                "used": sum([getattr(load, f"used_{name}") for load in loads]) if loads else None,
            }
            for name, tag in (("cpu", "CPU"), ("memory_kb", "MEM"))
        }

    def _basics(self, counts: Json, has_datastore: bool) -> Json:
        """Return a flag for each prerequisite of a first VM: whether the user sees at least one.

        The keys are hosts, datastores, images, networks and templates. ``has_datastore`` gives the
        second.
        """
        return {
            "hosts": any(counts["hosts"].values()),
            "datastores": has_datastore,
            "images": any(counts["images"].values()),
            **{pool: self._has_any(pool) for pool in ("networks", "templates")},
        }

    def _has_any(self, pool: str) -> bool:
        """Return True if the user may see at least one object in the named pool."""
        chosen: Chosen = self.viewer.read(*POOLS[pool].method).chosen
        reader = self.viewer.services.database.reader
        return bool(reader.rows(*chosen._replace(page=" LIMIT 1").ids()))


class HealthView(ZoneView):
    """The start page's excerpt of the Zone page. It is sent only when the excerpt changes."""

    def stamp(self) -> Hashable:
        """Return a value that changes every ``Paced.SECONDS``, so that the view is polled."""
        return self.viewer.every(Paced.SECONDS)

    async def read(self) -> Json:
        """Return the zone's problems and notices, and the role of each server."""
        zone = await super().read()
        roles = [server["role"] for server in zone["servers"]]
        return {"problems": zone["problems"], "notices": zone["notices"], "roles": roles}
