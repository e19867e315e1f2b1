"""Keeps the firewall rules of each host in line with the security groups of its VMs.

A *firewall round* sends a host its rule set, and then *confirms* it: stores which groups and ports
(filtered NICs) the host has loaded.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from weakref import WeakValueDictionary

import structlog

from oned.agent.protocol import Report
from oned.agent.protocol.rulesets import CHECK_SECONDS, Enforce
from oned.controller.batcher import Batcher
from oned.controller.drivers.interface import Connection, Unreachable
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model import activation
from oned.model.calls.slices import Paced, Steps
from oned.model.tables.row_changes import RowChange
from oned.resources.hosts import outlines
from oned.resources.networks.model import Network
from oned.resources.secgroups import enforcement, peers
from oned.resources.secgroups.compiled import Compiled, Compiler, Key, gateway_address, served_key
from oned.resources.secgroups.enforcement import Wanted
from oned.resources.secgroups.model import (
    GENERATIONS,
    LOADED,
    PORTS,
    WITHHELD,
    Ports,
    SecurityGroup,
)
from oned.resources.secgroups.peers import Peers
from oned.resources.vms.network import closed_nics
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

RETRY_SECONDS = 5.0
PAUSE_SECONDS = 0.2
"""The pause after each round, so that a burst of changes is sent together."""
ANSWER_SECONDS = 130.0
GATHER_SECONDS = 0.2
"""The longest that a confirmation of ports waits for those of other hosts."""
PEERS_SECONDS = 0.5
"""The pause before peers are read again, so that VMs that start together are sent together."""
PEERS_HOST_SECONDS = 0.02
"""The pause for each host that gets new peers. So a large zone gets them later, at no more cost."""
PORTS_PER_ENTRY = 64
GROUPS_PER_ENTRY = 256

_GROUPS = SecurityGroup.KIND.table
_NETWORKS = Network.KIND.table
TABLES = frozenset({PORTS.name, GENERATIONS.name, _GROUPS, _NETWORKS})

_log = structlog.get_logger()


@dataclass(slots=True)
class _Firewall:
    """The state of one host's rule set.

    Attributes:
        is_outdated: the tables have changed since the last build of ``wanted`` began.
        compiler: the compiler of that build. It keeps the compiled groups and networks in memory.
        sent_over: the connection over which the host answered. After a reconnect, it may have
            rebooted.
        error: the error in that answer, if any.
        left_out: the VMs whose filters the host keeps after a restore. No change of ``TABLES``
            tells when that ends, so the rule set stays outdated meanwhile.
    """

    wanted: Wanted | None = None
    is_outdated: bool = True
    compiler: Compiler | None = None
    serial: int = 0
    sent_over: Connection | None = None
    error: str = ""
    left_out: set[int] = field(default_factory=set)
    changed: asyncio.Event = field(default_factory=asyncio.Event)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class Firewalls:
    """Keeps hosts' rule sets current during one term. A new leader sends every rule set again."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        hosts = enforcement.hosts(changes.services.database.reader)
        self._hosts = {host_id: _Firewall() for host_id in hosts}
        self._unstarted = set(hosts)
        self._serials = count()
        self._confirmations = Batcher(
            changes, tasks, enforcement.confirm_ports, most=PORTS_PER_ENTRY, seconds=GATHER_SECONDS
        )
        self._next_build = asyncio.Lock()
        """Paces the starts of background builds. The build for an order starts at once."""
        self._next_slice = asyncio.Lock()
        """Paces the later slices of all builds."""
        self._compiled: WeakValueDictionary[Key, Compiled] = WeakValueDictionary()
        self._peers: dict[int, Peers] = {}
        """The latest peers of the networks in use, which this keeps in ``_compiled``."""
        self._stale_peers = set[int]()

    async def load(self) -> None:
        """Start the task that keeps a host's rule set current, for each host that still lacks one.

        It yields to the event loop after each host. ``precede_order`` works before this has
        finished.
        """
        for host_id in sorted(self._unstarted):
            if host_id in self._unstarted:
                self._start(host_id)
                await pause()

    def follow(self, change: RowChange) -> None:
        """Mark the rule sets that a changed row of ``TABLES`` affects as outdated, so they are
        resent.
        """
        before = change.before or {}
        after = change.after or {}
        if after and before.get("body") == after.get("body"):
            return  # a confirmation
        if change.table not in (_GROUPS, _NETWORKS):
            if row := before or after:
                self._outdate(int(row["host_id"] or 0))
            if change.table == PORTS.name:
                self._stale_peers |= peers.networks_in(f"{before.get('body')} {after.get('body')}")
                if self._stale_peers and "peers" not in self._tasks:
                    self._tasks.start("peers", self._follow_peers)
            return
        oid = int(change.key or 0)
        self._forget((change.table, oid))
        if change.table == _NETWORKS:
            had, has = (gateway_address(str(row.get("body", ""))) for row in (before, after))
            if had != has:
                self._forget(served_key(oid))

    def _forget(self, key: Key) -> None:
        """Drop a compiled object from the cache, and outdate the rule sets that have it."""
        self._compiled.pop(key, None)
        for host_id, firewall in self._hosts.items():
            if firewall.compiler and key in firewall.compiler.used:
                self._outdate(host_id)

    def follow_report(self, host_id: int, report: Report) -> None:
        """Send a host its rule set again at once, if it reports that it keeps none loaded."""
        firewall = self._hosts.get(host_id)
        if firewall and firewall.sent_over and not firewall.error and "ruleset" not in report:
            firewall.sent_over = None
            firewall.changed.set()

    async def precede_order(self, host_id: int, connection: Connection, *, again: bool) -> None:
        """Send a host its current rule set, if it has one.

        Called before an order, such as a boot, is sent.

        If ``connection`` has already carried this rule set, it is resent only with ``again``. An
        error in loading the rules is not raised: the host itself then refuses to start guests with
        filtered NICs.
        """
        if firewall := self._hosts.get(host_id):
            if again:
                firewall.sent_over = None
            await self._send(host_id, firewall, connection)

    def _start(self, host_id: int) -> None:
        """Start the task that keeps a host's rule set current."""
        self._unstarted.discard(host_id)
        self._hosts.setdefault(host_id, _Firewall())
        self._tasks.start(("firewall", host_id), partial(self._reconcile, host_id))

    def _outdate(self, host_id: int) -> None:
        """Mark a host's rule set as outdated, and wake or start its task."""
        if host_id not in self._hosts or host_id in self._unstarted:
            self._start(host_id)
        self._hosts[host_id].is_outdated = True
        self._hosts[host_id].changed.set()

    async def _send(self, host_id: int, firewall: _Firewall, connection: Connection) -> Wanted:
        """Rebuild a host's rule set if it is outdated, send it, and return it.

        It is sent only once on each connection. The host's error, or "", is kept in
        ``firewall.error``.
        """
        async with firewall.lock:
            if firewall.is_outdated or (wanted := firewall.wanted) is None:
                firewall.wanted = None
                firewall.is_outdated = False
                wanted = firewall.wanted = await self._build(host_id, firewall)
                firewall.is_outdated |= bool(firewall.left_out)
                firewall.serial = next(self._serials)
                firewall.sent_over = None
            if firewall.sent_over is not connection:
                query = Enforce(query="enforce", serial=firewall.serial, ruleset=wanted.ruleset)
                if activation.read(self._changes.services.database.reader):
                    query["is_imported"] = True
                async with asyncio.timeout(ANSWER_SECONDS):
                    result = await connection.ask(query)
                outcome = result["outcome"]
                error = "" if outcome == "done" else result.get("message") or outcome
                if error and not firewall.error:
                    _log.warning("a host cannot load its firewall rules", host=host_id, error=error)
                firewall.error = error
                firewall.sent_over = connection
            return wanted

    async def _build(self, host_id: int, firewall: _Firewall) -> Wanted:
        """Build and return a host's rule set, yielding to the event loop between slices of the
        work.

        It replaces ``firewall.compiler`` and ``firewall.left_out``. Unchanged groups and networks
        come from a cache. A change during the build causes another build.
        """
        call = self._changes.read(lambda current_call: current_call)
        former = firewall.compiler
        firewall.compiler = Compiler(call, self._compiled)
        firewall.left_out = set()
        wanted = await self._paced(
            enforcement.build(call, host_id, firewall.compiler, firewall.left_out)
        )
        del former  # it kept its objects in the weak cache until now
        return wanted

    async def _paced[T](self, steps: Steps[T]) -> T:
        """Run ``steps`` and return their result, yielding to the event loop between slices."""
        paced = Paced(steps)
        for _ in paced:
            async with self._next_slice:  # one slice per loop iteration, however many hosts wait
                await pause()
        return paced.result

    async def _follow_peers(self) -> None:
        """Refresh the peers of each network whose ports have changed, until there is none.

        Builds use the cached peers meanwhile, so no order waits for this.
        """
        while self._stale_peers:
            await asyncio.sleep(PEERS_SECONDS)
            for network_id in sorted(self._stale_peers):
                self._stale_peers.discard(network_id)
                try:
                    await self._refresh_peers(network_id)
                except Exception:
                    self._stale_peers.add(network_id)  # for the task's next attempt
                    raise

    async def _refresh_peers(self, network_id: int) -> None:
        """Read a network's peers again, and outdate the rule sets that have other ones."""
        key = peers.cache_key(network_id)
        if not any(
            it.compiler and (it.wanted is None or key in it.compiler.used)  # None: in a build
            for it in self._hosts.values()
        ):
            self._peers.pop(network_id, None)
            self._compiled.pop(key, None)
            return
        call = self._changes.read(lambda current_call: current_call)
        fresh = await self._paced(peers.find(call, network_id))
        self._peers[network_id] = self._compiled[key] = fresh
        for host_id, firewall in list(self._hosts.items()):
            if firewall.compiler is None or firewall.is_outdated:
                continue
            if firewall.wanted is None or fresh.differ_from(firewall.wanted.ruleset):
                self._outdate(host_id)
                await asyncio.sleep(PEERS_HOST_SECONDS)

    async def _reconcile(self, host_id: int) -> None:
        """Send a host its rule set whenever it may have another one, until it needs none.

        That is when it is deleted, or has no filtered NICs and keeps no VM's filters after a
        restore.
        """
        firewall = self._hosts[host_id]
        while True:
            firewall.changed.clear()
            try:
                is_needed = await self._round(host_id, firewall)
            except Unreachable:
                continue
            if not is_needed and not firewall.changed.is_set():
                del self._hosts[host_id]
                return
            await asyncio.sleep(PAUSE_SECONDS)
            await self._until_due(host_id, firewall)

    async def _until_due(self, host_id: int, firewall: _Firewall) -> None:
        """Wait until a host's rule set has changed, or is to be sent again.

        It is sent again after an error, and if the host's latest report does not name it. So a host
        without reports, such as an offline one, gets it every ``CHECK_SECONDS``.
        """
        reports = self._changes.services.observed.hosts
        while True:
            is_incomplete = firewall.error or firewall.left_out
            with suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS if is_incomplete else CHECK_SECONDS):
                    await firewall.changed.wait()
            if firewall.changed.is_set():
                return
            reported = reports[host_id][1].get("ruleset") if host_id in reports else None
            if is_incomplete or reported != firewall.serial:
                firewall.sent_over = None
                return

    async def _round(self, host_id: int, firewall: _Firewall) -> bool:
        """Send a host its rule set, and store the confirmation or the host's error.

        Returns True if further rounds are needed: the host has filtered NICs, or keeps some VMs'
        filters after a restore.
        """
        decide = self._changes.decide
        host = self._changes.read(lambda call: outlines.load(call.reader, host_id))
        if host is None or host.target is None:
            await self._confirm_groups(host_id, {})
            return False
        async with self._links.to(host.target, can_wait=True) as connection:
            if firewall.is_outdated:
                # Queue outside the host's lock, so that its orders do not wait for other hosts.
                async with self._next_build:
                    await pause()
            wanted = await self._send(host_id, firewall, connection)
        ruleset, generations, unconfirmed = wanted
        if firewall.error and ruleset["ports"]:
            await decide(enforcement.record_error, host_id, firewall.error)
            return True
        await self._confirm_groups(host_id, generations)
        withholds = any(row.is_confirmed != LOADED for row in unconfirmed)
        while unconfirmed:
            await self._confirm_ports(unconfirmed[:PORTS_PER_ENTRY])
            del unconfirmed[:PORTS_PER_ENTRY]
        if withholds and firewall.wanted is not wanted:  # That build did not see these rows.
            self._outdate(host_id)
        return bool(ruleset["ports"] or firewall.left_out)

    async def _confirm_ports(self, loaded: list[Ports]) -> None:
        """Store that a host has loaded the rules of the ports in ``loaded``.

        If those rules newly block or unblock a NIC completely, its VM is updated to show that.
        """
        for row in self._changes.read(closed_nics.changing, loaded):
            await self._changes.decide(closed_nics.confirm, row)
        if others := [row for row in loaded if row.is_confirmed != WITHHELD]:
            await self._confirmations.commit(others)
        else:
            await pause()

    async def _confirm_groups(self, host_id: int, generations: dict[int, str]) -> None:
        """Store the generation of each group that a host has loaded, and clear its firewall
        error.
        """
        loaded = self._changes.read(enforcement.unconfirmed_groups, host_id, generations)
        for start in range(0, len(loaded) or 1, GROUPS_PER_ENTRY):
            batch = loaded[start : start + GROUPS_PER_ENTRY]
            await self._changes.decide(enforcement.confirm_generations, host_id, batch)
