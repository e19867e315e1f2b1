"""Caches, for all pages of a server, which VMs would restart if their host failed.

A *forecast* has the *outlook* (prediction) of each running VM of one host. Any change in the zone
can outdate all forecasts, so a token bucket limits how many VMs are examined again. Forecasts
ignore the user's rights: show them only to administrators.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Hashable
from typing import NamedTuple

from oned.console.changed_objects import Journal
from oned.console.viewer import Viewer
from oned.model.calls.call import Call
from oned.model.pools import objects
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing.forecast import Cause, HostFailure, Outlook
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.offers import Offers, stored_ids
from oned.transactions.fair_scheduling import pause
from oned.transactions.slicing import finish

_VMS_PER_SECOND = 10
"""About 1 % of a core."""
_BURST = 1000
_RESERVE = _BURST // 2
"""The tokens that are kept for hosts whose own VMs have changed."""
_OVERDUE_SECONDS = 600
"""An older forecast may use the reserve too, so that busy hosts cannot starve the others."""

_TABLES = (
    *("vm_pool", "host_pool", "cluster_pool", "datastore_pool", "network_pool", "vmgroup_pool"),
    *("user_pool", "zone_pool", "acl", "system_attributes", findings.FINDINGS.name),
)


def group_of(outlook: Outlook) -> str:
    """Return "protected" if a VM would restart, or "recreated" if it would lose its data then.

    If it would stay down, return "unprotected" if its policy is to wait, and otherwise "blocked".
    """
    if not outlook.obstacles:
        return "recreated" if outlook.is_recreated else "protected"
    return "unprotected" if Cause.POLICY in outlook.obstacles else "blocked"


def zone_version(viewer: Viewer) -> Hashable:
    """Return a value that changes with the tables on which forecasts depend."""
    return viewer.versions(*_TABLES)


class Forecast(NamedTuple):
    """The outlooks of a host's running VMs by ID, and their ``counts`` by ``group_of``.

    The other fields say from which state it was computed: the ``host``, its fencing and policy
    ``settings``, the ``zone_version``, the journal's last change of a VM, and the time.
    """

    outlooks: dict[int, Outlook]
    counts: Counter[str]
    host: Host
    settings: Hashable
    version: Hashable
    last_change: int
    time: float


class Forecasts:
    """The latest forecast of each host."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._by_host: dict[int, Forecast] = {}
        self._hosts: dict[int, Host] = {}
        self._hashes: dict[int, int] = {}
        self._settings: dict[int, Hashable] = {}
        self._offers = Offers()
        self._loaded: Hashable = None
        self._tokens: float = _BURST
        self._filled_at = 0.0

    async def of_hosts(self, viewer: Viewer, journal: Journal, host_id: int = -1) -> list[Forecast]:
        """Return the forecast of the host ``host_id``, or of every host for -1.

        Outdated ones are recomputed, oldest first, as far as the tokens last. A host that has no
        forecast, or whose settings have changed, is always computed.
        """
        async with self._lock:
            version = zone_version(viewer)
            await self._load_hosts(viewer)
            now = viewer.services.sources.now()
            self._tokens = min(self._tokens + (now - self._filled_at) * _VMS_PER_SECOND, _BURST)
            self._filled_at = now
            wanted = [oid for oid in self._hosts if host_id in (-1, oid)]
            known = self._by_host
            for oid in sorted(wanted, key=lambda oid: known[oid].time if oid in known else 0):
                if self._is_due(oid, version, journal):
                    known[oid] = await self._compute(viewer, journal, oid, version)
            return [known[oid] for oid in wanted]

    async def of_vm(self, viewer: Viewer, journal: Journal, vm: Vm) -> Outlook | None:
        """Return the outlook of a VM that is on a host, or None unless it runs there.

        Only the search for another host may be outdated. If the host's forecast has made none for
        this VM yet, the VM is placed as if it were alone.
        """
        host_id = vm.current_history.hid
        async with self._lock:
            await self._load_hosts(viewer)
            outlook = self._failure(viewer, host_id).examine(vm) if host_id in self._hosts else None
        if outlook is None or outlook.obstacles:
            return outlook
        for forecast in await self.of_hosts(viewer, journal, host_id):
            cached = forecast.outlooks.get(vm.oid)
            if cached and cached.obstacles.keys() <= {Cause.PLACEMENT}:
                return outlook._replace(obstacles=cached.obstacles)
        async with self._lock:
            if host_id not in self._hosts:
                return None
            return (await finish(self._failure(viewer, host_id).predict([vm.oid]))).get(vm.oid)

    def _failure(self, viewer: Viewer, host_id: int) -> HostFailure:
        """Start to simulate the failure of a loaded host. Hold the lock while it is in use."""
        return HostFailure(viewer.call(), self._hosts[host_id], self._hosts.values(), self._offers)

    def _is_due(self, oid: int, version: Hashable, journal: Journal) -> bool:
        """Return True if the forecast of the host ``oid`` should be computed now."""
        forecast = self._by_host.get(oid)
        if forecast is None or forecast.settings != self._settings[oid]:
            return True
        if forecast.version == version or self._tokens <= 0:
            return False
        vms = self._hosts[oid].vms
        return (
            self._tokens > _RESERVE
            or self._filled_at - forecast.time > _OVERDUE_SECONDS
            or vms != forecast.host.vms
            or any(journal.of(Vm.KIND.table, vm) > forecast.last_change for vm in vms)
        )

    async def _compute(
        self, viewer: Viewer, journal: Journal, oid: int, version: Hashable
    ) -> Forecast:
        """Return a new forecast for the host ``oid``, and take a token for it and for each VM."""
        host = self._hosts[oid]
        last_change = journal.latest(Vm.KIND.table)
        self._tokens = max(self._tokens - len(host.vms) - 1, -_BURST)
        outlooks = await finish(self._failure(viewer, oid).predict(host.vms))
        await pause()
        counts = Counter(map(group_of, outlooks.values()))
        settings = self._settings[oid]
        return Forecast(outlooks, counts, host, settings, version, last_change, self._filled_at)

    async def _load_hosts(self, viewer: Viewer) -> None:
        """Update the cached hosts, their settings and the datastores, if their tables changed."""
        version = viewer.versions("host_pool", "cluster_pool", "datastore_pool")
        if version == self._loaded:
            return
        call = viewer.call()
        self._offers.datastores.clear()
        for store in Datastore.load_all(call.reader, stored_ids(call, Datastore.KIND)):
            self._offers.put_datastore(store.oid, store)
        for oid in sorted({*self._hosts, *stored_ids(call, Host.KIND)}):
            self._load_host(call, oid)
            await pause()
        self._loaded = version

    def _load_host(self, call: Call, oid: int) -> None:
        """Cache a host and its settings, or forget it if it is deleted. Parse only a new body."""
        stored = objects.read_body(call.reader, Host.KIND, oid)
        if stored is None:
            for cache in (self._hosts, self._hashes, self._settings, self._by_host):
                cache.pop(oid, None)
            self._offers.put_host(oid, None)
            return
        _, body = stored
        if self._hashes.get(oid) != hash(body):
            self._hashes[oid] = hash(body)
            self._hosts[oid] = call.load(Host, oid)
            self._offers.put_host(oid, self._hosts[oid])
        host = self._hosts[oid]
        self._settings[oid] = (
            host.template.get("FENCE_AGENT"),
            findings.load(call, oid).on_request,
            policy.of_cluster(call, host.cluster_id),
            policy.allows_blocklist(call, host.cluster_id),
        )
