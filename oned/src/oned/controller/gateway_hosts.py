"""Sends each host its gateways, and stores what it confirms.

A *gateway round* tells a host the generation of each of its gateways, and sends in full only those
that it lacks. Between rounds nothing runs: a change of a row, or a report with news, begins one.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import batched, count

import structlog

from oned.agent.backoff import Backoff
from oned.agent.protocol import Report
from oned.agent.protocol.gateways import Gateway, KeepGateways, Status
from oned.controller import gateway_survey
from oned.controller.drivers.interface import Connection, Unreachable
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.slices import Paced, Steps
from oned.model.tables.orders import Target
from oned.model.tables.row_changes import RowChange
from oned.model.zones import Zone
from oned.net import resolver
from oned.resources.hosts import fences, outlines
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement, Role
from oned.resources.hosts.records import ADDRESSES
from oned.resources.networks import vlan_ids
from oned.resources.networks.lease_rows import LEASES
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import gateway_differences
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, RETIRED
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vrouters.gateways import name_servers, placing, wanted
from oned.resources.vrouters.gateways.placing import Removal
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

PAUSE_SECONDS = 0.1
"""The pause after each round, so that a burst of changes is sent together."""
RETRY_SECONDS = (0.5, 60.0)
"""The first and the longest pause between rounds while a gateway is not as it should be."""
HELD_SECONDS = 2.0
"""How often a restored zone looks whether it has compared a host."""
ANSWER_SECONDS = 130.0
FAREWELL_SECONDS = 15.0
"""How long a deleted host gets to remove its gateways."""
GATEWAYS_PER_QUERY = 32
ROWS_PER_ENTRY = 256

_ROUTERS = VirtualRouter.KIND.table
_NETWORKS = Network.KIND.table
_VMS = Vm.KIND.table
_PROTECTED = (ADDRESSES.name, Zone.KIND.table)
TABLES = frozenset(
    {
        PLACEMENTS.name,
        FORWARDS.name,
        RETIRED.name,
        vlan_ids.RETIRED.name,
        LEASES.name,
        _ROUTERS,
        _NETWORKS,
        _VMS,
        *_PROTECTED,
    }
)
_NO_RANGE = "The address range of its inside address was removed. Create the gateway again"

_log = structlog.get_logger()


@dataclass(slots=True)
class _Host:
    """What one host should have, and what it has.

    Attributes:
        generations: those that were last built, by router. One that cannot be built has "".
        stale: the routers that may have changed since.
        kept: its last answer or report. Only an answer confirms anything: a report may be older.
        target: how it was last reached, which is needed once it is deleted.
    """

    generations: dict[int, str] = field(default_factory=dict)
    stale: set[int] = field(default_factory=set)
    kept: Mapping[str, Status] | None = None
    target: Target | None = None
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    def lacks(self, oid: int) -> bool:
        """Return True if the host is not known to have a gateway's last generation."""
        status = (self.kept or {}).get(str(oid))
        return status is None or status["generation"] != self.generations.get(oid)

    def has_outdated(self, oid: int) -> bool:
        """Return True if the host last said that it runs another generation of a gateway."""
        status = (self.kept or {}).get(str(oid))
        return status is not None and bool(status["generation"]) and self.lacks(oid)


class GatewayHosts:
    """Keeps the gateways of hosts current during one term.

    ``is_lost`` says whether a host counts as lost. Its roles are then not stored.
    """

    def __init__(
        self, changes: Changes, links: Links, tasks: Tasks, is_lost: Callable[[int], bool]
    ) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._is_lost = is_lost
        self._hosts: dict[int, _Host] = {}
        self._serials = count()
        self._sources: dict[int, wanted.Sources] = {}
        self._users: defaultdict[int, set[int]] = defaultdict(set)
        """The routers that have each network in their ``_sources``."""
        self._protected: list[str] | None = None
        self._protecting = asyncio.Lock()
        self._next_slice = asyncio.Lock()

    def wake(self, host_id: int, *, starts: bool = True) -> None:
        """Begin a round for a host. Without ``starts``, only if it has gateways."""
        if starts and host_id not in self._hosts:
            self._hosts[host_id] = _Host()
            self._tasks.start(("gateways", host_id), partial(self._reconcile, host_id))
        if host := self._hosts.get(host_id):
            host.changed.set()

    def follow(self, change: RowChange) -> None:
        """Begin a round for the hosts that a changed row of ``TABLES`` concerns."""
        before, after = change.before or {}, change.after or {}
        row = after or before
        if change.table == PLACEMENTS.name:
            if after and (not before or after["duty"] == Role.LEAVING):
                self._outdate([int(row["router_id"] or 0)])
        elif not self._hosts or not row:
            self._protected = None
        elif change.table in (FORWARDS.name, RETIRED.name, vlan_ids.RETIRED.name):
            if after or change.table == FORWARDS.name:
                self._outdate([int(row["router_id"] or 0)])
        elif change.table == _ROUTERS:
            self._outdate([int(row["oid"] or 0)])
        elif change.table == _NETWORKS:
            self._outdate(self._users.get(int(row["oid"] or 0), ()))
        elif change.table == LEASES.name:
            self._follow_leases(int(row["network_id"] or 0))
        elif change.table in _PROTECTED:
            self._protected = None
            for host in self._hosts.values():
                host.changed.set()
        elif before and after and before["name"] != after["name"]:
            for nic in nics.with_aliases(Vm.parse(str(after["body"]))):
                self._follow_leases(int(nic["NETWORK_ID"]))

    def follow_report(self, host_id: int, report: Report) -> None:
        """Begin a round if a host's report differs from its last answer."""
        reported = report.get("gateways", {})
        host = self._hosts.get(host_id)
        if reported != (host.kept if host else {}):
            self.wake(host_id)
            self._hosts[host_id].kept = reported

    def outdate_all(self) -> None:
        """Have every gateway built again. Only those that turn out to have changed are sent."""
        for host in self._hosts.values():
            host.stale.update(host.generations)
            host.changed.set()

    def _follow_leases(self, network_id: int) -> None:
        """Outdate the gateway that serves a network's leases, if there is one."""
        users = self._users.get(network_id, ())
        self._outdate([oid for oid in users if network_id in self._sources[oid].leasing])

    def _outdate(self, routers: Iterable[int]) -> None:
        """Have these routers built again for each of their hosts."""
        for oid in routers:
            for row in PLACEMENTS.find(self._changes.services.database.reader, router_id=oid):
                self.wake(row.host_id)
                self._hosts[row.host_id].stale.add(oid)

    def _track(self, oid: int, sources: wanted.Sources | None) -> None:
        """Note which networks a router is built from; none if it is deleted."""
        if former := self._sources.pop(oid, None):
            for network_id in former.networks:
                self._users[network_id].discard(oid)
                if not self._users[network_id]:
                    del self._users[network_id]
        if sources:
            self._sources[oid] = sources
            for network_id in sources.networks:
                self._users[network_id].add(oid)

    async def _reconcile(self, host_id: int) -> None:
        """Run a round after each change, and again while one is incomplete.

        This returns once the host has no gateways, and is to have none.
        """
        host = self._hosts[host_id]
        backoff = Backoff(*RETRY_SECONDS)
        delay = 0.0
        while True:
            host.changed.clear()
            try:
                is_complete = await self._round(host_id, host)
            except Unreachable:
                continue
            if is_complete and not (host.generations or host.kept or host.changed.is_set()):
                del self._hosts[host_id]
                return
            await asyncio.sleep(PAUSE_SECONDS)
            delay = 0.0 if is_complete else backoff.after(delay)
            with suppress(TimeoutError):
                async with asyncio.timeout(delay or None):
                    await host.changed.wait()

    async def _round(self, host_id: int, host: _Host) -> bool:
        """Bring a host up to date, and store its answer. Return False if it needs another round."""
        reader = self._changes.services.database.reader
        outline = outlines.load(reader, host_id)
        if outline is None or fences.is_off(reader, host_id):
            return await self._abandon(host_id, host, is_deleted=outline is None)
        if (target := outline.target) is None:
            return False
        # Another host may be about to report that a later gateway has one of these addresses.
        if comparison.holds_orders(reader, outline.name) or not comparison.is_at_rest(reader):
            await asyncio.sleep(HELD_SECONDS)
            host.changed.set()
            return False
        host.target = target
        async with self._links.to(target, can_wait=True) as connection:
            try:
                async with asyncio.timeout(ANSWER_SECONDS):
                    ask = connection.ask
                    await gateway_survey.compare(self._changes, outline.name, ask, notes_empty=True)
            except Unreachable as failure:
                _log.warning("a host's gateways are not compared", host=host_id, error=str(failure))
                return False
            # Read before the gateways are built, so that those lack what is confirmed as removed.
            placements, retired = self._changes.read(_rows, host_id)
            differing = self._changes.read(_differing, outline.name)
            known = {str(it) for it in (*differing, *(it.router_id for it in placements))}
            if unknown := sorted((host.kept or {}).keys() - known):
                _log.warning("a host removes unknown gateways", host=host_id, gateways=unknown)
            own = [it.router_id for it in placements if not it.is_leaving]
            error = await self._send(host_id, host, connection, own, differing)
        if error:
            host.kept = None
        kept = host.kept or {}
        news: list[Placement | Removal] = []
        if not error:
            news += [it for it in placements if it.is_leaving and str(it.router_id) not in kept]
            news += [it for it in retired if not host.has_outdated(it.router_id)]
        removals = len(retired) + sum(it.is_leaving for it in placements)
        is_complete = not error and len(news) == removals
        for row in (it for it in placements if not it.is_leaving):
            status = kept.get(str(row.router_id))
            if row.router_id in differing and not error:
                role = status["role"] if status else "failed"
                status = Status(generation="", role=role, reason=gateway_differences.REASON)
            elif error or not host.generations[row.router_id]:
                status = Status(generation="", role="failed", reason=error or _NO_RANGE)
            now = placing.reported(row, status)
            if host.generations.get(row.router_id):
                is_complete &= now.is_ready and not host.lacks(row.router_id)
            if now != row and not self._is_lost(host_id):
                news.append(now)
        await self._confirm(news)
        return is_complete

    async def _send(
        self, host_id: int, host: _Host, connection: Connection, own: list[int], differing: set[int]
    ) -> str:
        """Send a host what it lacks of its ``own`` gateways, and keep its answer.

        It keeps the ``differing`` ones as they are. Returns its error, or "".
        """
        own = [it for it in own if it not in differing]
        for oid in host.generations.keys() - own:
            del host.generations[oid]
            self._track(oid, self._changes.read(_sources, oid))
        host.stale.intersection_update(own)
        lacking = []
        for oid in own:
            if oid in host.stale or host.lacks(oid):
                gateway = await self._build(host_id, host, oid)
                if gateway and host.lacks(oid):
                    lacking.append(gateway)
        generations = {str(oid): it for oid, it in host.generations.items() if it}
        generations |= dict.fromkeys(map(str, sorted(differing)), "")
        for part in list(batched(lacking, GATEWAYS_PER_QUERY, strict=False)) or [()]:
            query = KeepGateways(
                query="gateways",
                serial=next(self._serials),
                wanted=generations,
                gateways=list(part),
                protected=await self._protected_networks(),
            )
            async with asyncio.timeout(ANSWER_SECONDS):
                result = await connection.ask(query)
            if result["outcome"] != "done":
                return result.get("message") or result["outcome"]
            host.kept = result.get("details", {}).get("gateways", {})
        return ""

    async def _build(self, host_id: int, host: _Host, oid: int) -> Gateway | None:
        """Build a gateway for a host, and note its generation and sources."""
        call = self._changes.read(lambda current_call: current_call)
        self._track(oid, _sources(call, oid))
        host.stale.discard(oid)
        host.generations.pop(oid, None)  # If the build fails, the host lacks it.
        router = call.peek(VirtualRouter, oid)
        gateway = await self._paced(wanted.build(call, router, host_id)) if router else None
        host.generations[oid] = gateway["generation"] if gateway else ""
        return gateway

    async def _paced[T](self, steps: Steps[T]) -> T:
        """Run ``steps`` and return their result, yielding to the event loop between slices."""
        paced = Paced(steps)
        for _ in paced:
            await self._pause()
        await self._pause()
        return paced.result

    async def _pause(self) -> None:
        """Yield to the event loop, which runs one slice per iteration, however many hosts wait."""
        async with self._next_slice:
            await pause()

    async def _protected_networks(self) -> list[str]:
        """Return the addresses of the zone's hosts and servers, read again after each change."""
        async with self._protecting:
            if (networks := self._protected) is None:
                self._protected = unchanged = list[str]()
                try:
                    call = self._changes.read(lambda current_call: current_call)
                    names = name_servers.zone_servers(call)
                    servers = [it for name in names for it in await _resolved(name)]
                    networks = await self._paced(wanted.protected(call, servers))
                finally:
                    if self._protected is unchanged:
                        self._protected = networks
            return networks

    async def _abandon(self, host_id: int, host: _Host, *, is_deleted: bool) -> bool:
        """Count all that a deleted or powered-off host was to remove as removed.

        A deleted host may still run, so it is first asked to remove its gateways. Returns True.
        """
        if is_deleted and (target := host.target):
            query = KeepGateways(
                query="gateways", serial=next(self._serials), wanted={}, gateways=[], protected=[]
            )
            try:
                async with asyncio.timeout(FAREWELL_SECONDS), self._links.to(target) as connection:
                    await connection.ask(query)
            except Unreachable, TimeoutError:
                _log.warning("a deleted host keeps its gateways until it reboots", host=host_id)
            host.target = None
        placements, retired = self._changes.read(_rows, host_id)
        await self._confirm([*(it for it in placements if it.is_leaving), *retired])
        host.kept = {}
        host.generations = {it.router_id: "" for it in placements if not it.is_leaving}
        return True

    async def _confirm(self, rows: list[Placement | Removal]) -> None:
        """Store a host's roles and removals."""
        for part in batched(rows, ROWS_PER_ENTRY, strict=False):
            await self._changes.decide(placing.confirm, part)


def _rows(call: Call, host_id: int) -> tuple[list[Placement], list[Removal]]:
    """Return a host's placements, and the addresses and VLAN IDs that it has yet to give up."""
    reader = call.reader
    addresses = RETIRED.find(reader, host_id=host_id)
    vlans = vlan_ids.RETIRED.find(reader, host_id=host_id)
    return PLACEMENTS.find(reader, host_id=host_id), [*addresses, *vlans]


def _differing(call: Call, host: str) -> set[int]:
    """Return the gateways that differ after a restore, which a host must keep as they are."""
    found = (
        gateway_differences.ROWS.values(call.reader) if comparison.was_restored(call.reader) else []
    )
    return {it.router_id for it in found if it.is_known or host in it.hosts}


def _sources(call: Call, oid: int) -> wanted.Sources | None:
    """Return the networks that a gateway is built from, or None if it is deleted."""
    router = call.peek(VirtualRouter, oid)
    return wanted.sources(call, router) if router else None


async def _resolved(name: str) -> tuple[str, ...]:
    """Return the addresses of a server's name; none if DNS has never known it."""
    if not name or resolver.is_address(name):
        return (name,)
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(resolver.HANG_SECONDS):
            return (await resolver.SERVERS.resolve(name)).addresses
    return ()
