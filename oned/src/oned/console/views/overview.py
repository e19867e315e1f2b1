"""The first page: capacity and its use, what needs attention, and what an empty zone lacks."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from oned.console import capacity, messages
from oned.console.capacity import Space
from oned.console.selection import Selection
from oned.console.views import summaries
from oned.console.views.base import Json, Paced
from oned.console.views.pools import POOLS
from oned.console.views.zone import ZoneView
from oned.model.calls import wording
from oned.model.common.lists import Chosen
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.datastores.model import Datastore, Type
from oned.resources.hosts.model import ERROR, MONITORED, OFFLINE, Host

FULL = 0.9
"""From this part of a capacity on, it needs attention."""
NAMED = 5
"""Objects that are named for one kind of trouble. Further ones are counted."""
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

    name: str
    state: int
    cluster: int
    share: dict[str, int]
    space: Space
    error: str


def _host(body: str) -> _Host:
    host = Host.parse(body)
    space = Space(host.share["MAX_DISK"], host.share["FREE_DISK"], host.name)
    if host.vm_mad == DUMMY:
        space = space._replace(system=host.name)
    error = host.template.get("ERROR")
    return _Host(host.name, host.state, host.cluster_id, host.share, space, error)


def _datastore(body: str) -> tuple[Datastore, Space | None]:
    store = Datastore.parse(body)
    return store, capacity.of_datastore(store)


class OverviewView(Paced):
    """Of the objects that the user may see. After the first read, only changed ones are parsed."""

    @cached_property
    def _lists(self) -> dict[str, Selection]:
        return {name: Selection(self.viewer, self.shared.cache, it) for name, it in _POOLS.items()}

    def changes(self) -> Hashable:
        return *(it.stamp() for it in self._lists.values()), self.viewer.every(LOAD_SECONDS)

    async def read(self) -> Json:
        tables = self.viewer.versions(Host.KIND.table, Datastore.KIND.table)
        self._basis = tables, self.viewer.every(LOAD_SECONDS)
        for each in self._lists.values():
            await each.refresh()
        counts = {name: it.counts() for name, it in self._lists.items()}
        shown = await self._shared_hardware()
        troubles = [*shown["attention"], *await self._troubles_of_lists(counts)]
        has_datastore = shown.pop("has_datastore")
        return shown | {
            "vms": counts["vms"],
            "hosts": counts["hosts"],
            "attention": troubles,
            "has": not any(counts["vms"].values()) and self._basics(counts, has_datastore),
        }

    async def _shared_hardware(self) -> Json:
        """All administrators see the same. With 1,250 hosts, it is most of a read's cost."""
        viewer, cache = self.viewer, self.shared.cache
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
        sums = self._sums(serving)
        return sums | {
            "storage_mb": {"total": storage.total_mb, "used": storage.total_mb - storage.free_mb},
            "attention": [
                *_limited("hosts?group=error", "hosts are out of service", _host_errors(hosts)),
                *_limited("hosts?group=offline", "offline hosts have VMs", _offline_hosts(hosts)),
                *_limited("datastores", "datastores need attention", _store_troubles(stores)),
                *_limited("hosts", "hosts are short of disk space", _full_disks(disks)),
                *_bookings(sums),
            ],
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

    async def _troubles_of_lists(self, counts: Json) -> list[Json]:
        found: list[Json] = []
        for pool, group, tone, one, several, field in (
            ("vms", "failed", "bad", "has failed", "VMs have failed", "error"),
            ("vms", "pending", "warn", "cannot be placed", "VMs are pending", "reason"),
            ("images", "error", "warn", "cannot be used", "images cannot be used", "error"),
        ):
            if not (count := counts[pool][group]):
                continue
            rows = await self._lists[pool].page(group, 0, NAMED)
            # Every new VM is pending for a moment. The oldest come first.
            named = [
                _item(tone, f"{pool}/{it['id']}", it["name"], one, it[field])
                for it in rows
                if it[field] or group != "pending"
            ]
            path = f"{pool}?group={'waiting' if group == 'pending' else group}"
            found += named + (_rest(tone, path, several, count - len(rows)) if named else [])
        return found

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
        kept = ("activation", "activation_advice", "is_disabled", "id")
        return {name: zone[name] for name in kept} | {
            # The page names the hosts.
            "problems": [it for it in zone["problems"] if it["runbook"] != "OneZoneHostDown"],
            "roles": [it["role"] for it in zone["servers"]],
        }


def _item(tone: str, path: str, name: str, text: str, detail: str = "") -> Json:
    """What needs attention. Its sentence begins with ``name``, which links to ``path``."""
    return {"tone": tone, "path": path, "name": name, "text": text, "detail": detail}


def _rest(tone: str, path: str, text: str, count: int) -> list[Json]:
    return [_item(tone, path, f"{count:,} more", text)] if count > 0 else []


def _limited(path: str, text: str, items: Iterator[Json]) -> list[Json]:
    found = sorted(items, key=lambda it: it["tone"] != "bad")
    rest = found[NAMED:]
    return found[:NAMED] + (_rest(rest[0]["tone"], path, text, len(rest)) if rest else [])


def _host_errors(hosts: dict[int, _Host]) -> Iterator[Json]:
    for oid, it in sorted(hosts.items()):
        if it.state == ERROR:
            cause = messages.plain(it.error.partition("\n")[0])
            yield _item("bad", f"hosts/{oid}", it.name, "is out of service", cause)


def _offline_hosts(hosts: dict[int, _Host]) -> Iterator[Json]:
    for oid, it in sorted(hosts.items()):
        if it.state == OFFLINE and (count := it.share["RUNNING_VMS"]):
            text = f"is offline, but has {count:,} VM{'s' * (count > 1)}"
            detail = "VMs there show their last known state until you enable the host."
            yield _item("warn", f"hosts/{oid}", it.name, text, detail)


def _full_disks(hosts: dict[int, _Host]) -> Iterator[Json]:
    for oid, it in hosts.items():
        yield from _lack_of_space(f"hosts/{oid}", it.name, it.space.total_mb, it.space.free_mb)


def _store_troubles(stores: list[Datastore]) -> Iterator[Json]:
    for it in sorted(stores, key=lambda it: it.oid):
        path = f"datastores/{it.oid}"
        if error := it.template.get("ERROR"):
            yield _item("bad", path, it.name, "has a problem", messages.plain(error))
        elif it.has_own_space:  # Its LIMIT_MB may leave less than is free.
            yield from _lack_of_space(path, it.name, it.used_mb + it.available_mb, it.available_mb)


def _lack_of_space(path: str, name: str, total_mb: int, free_mb: int) -> Iterator[Json]:
    if total_mb and total_mb - free_mb >= FULL * total_mb:
        left = f"{wording.size(free_mb)} of {wording.size(total_mb)} are free."
        yield _item("warn", path, name, "is short of space", left)


def _bookings(sums: Json) -> Iterator[Json]:
    for name, word in (("cpu", "CPU"), ("memory_kb", "memory")):
        total, booked = sums[name]["total"], sums[name]["booked"]
        if total and booked >= FULL * total:
            text = f"have {booked / total:.0%} of their {word} booked"
            yield _item("warn", "hosts", "The hosts", text, "New VMs may find no room.")
