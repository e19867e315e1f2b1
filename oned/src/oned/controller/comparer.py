"""Compares a restored zone's database with the VMs that really exist on its hosts.

A survey lists a source's domains and VM directories, and a sighting is what that shows of one VM. A
VM differs if its sightings contradict the database. Surveys are repeated until each source is
compared and no VM differs.

All progress is in the database, so a new leader continues with the sources that are left.
"""

import asyncio
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from itertools import batched, count

import msgspec
import structlog
from msgspec.structs import replace

from oned.agent.backoff import Backoff
from oned.agent.protocol import Query, Result
from oned.agent.protocol.records import Page, RosterQuery, StoredRoster
from oned.controller import gateway_survey
from oned.controller.drivers.interface import Unreachable
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.access.callers import SERVER
from oned.model.calls.call import Call
from oned.model.common import sealing
from oned.model.comparison import Source, Standing, Status
from oned.model.tables.entry import Reader
from oned.model.tables.orders import SSH, Target
from oned.model.tables.row_changes import RowChange
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts import outlines
from oned.resources.hosts.fences import FENCES
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from oned.resources.vms.model import Vm
from oned.resources.vms.records.envelope import Unreadable
from oned.resources.zone.restores import (
    differences,
    gateways,
    progress,
    rosters,
    sightings,
    sources,
)
from oned.resources.zone.restores.sightings import Sighting
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

RETRY_SECONDS = (1.0, 5.0)
"""The first and the longest pause before a source is asked again."""

REFRESH_SECONDS = (5.0, 120.0)
"""The first and the longest pause between further surveys of the VMs that differ."""

WAIT_SECONDS = 20.0
"""The longest that a client's call, or the start of a rebooted host's guests, waits."""

KEY_SECONDS = 1.0
"""How often a pause between those surveys is checked for a change of ``one_key``."""

POLL_SECONDS = 0.2
PAGES_MAX = 4096
MOUNTS_MAX = 64
"""The most shared datastores that one host can add to those that the zone knows."""

EAGER_READERS = 3
"""How many hosts try to read a shared datastore before their own VMs are compared without it."""


_log = structlog.get_logger()


async def wait_until(condition: Callable[[], bool]) -> None:
    """Return when a condition holds, or after ``WAIT_SECONDS``."""
    with suppress(TimeoutError):
        async with asyncio.timeout(WAIT_SECONDS):
            while not condition():  # noqa: ASYNC110  # no event signals it
                await asyncio.sleep(POLL_SECONDS)


async def wait_for_rest(changes: Changes) -> Result:
    """Wait until the comparison has ended or only failing sources are left, at most
    ``WAIT_SECONDS``.

    Always returns the outcome ``done``, even after a timeout. This answers
    ``comparison.AWAIT_QUERY``.
    """
    await wait_until(lambda: comparison.is_at_rest(changes.services.database.reader))
    return Result(outcome="done")


class Comparer:
    """Runs the comparison during one term. It does nothing in a zone that was never restored.

    ``progressed`` is called when VMs that had to wait may be free to start.
    """

    def __init__(
        self, changes: Changes, links: Links, tasks: Tasks, progressed: Callable[[], None]
    ) -> None:
        """Set up the comparison.

        ``progressed`` is called when waiting VMs may have become free to start.
        """
        self._progressed = progressed
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._is_restored = comparison.was_restored(self._reader)
        self._sites: sources.Sites | None = None
        self._has_other_zone = True
        self._has_other_networks = True
        self._has_news = True
        self._wake = asyncio.Event()
        self._deciding = asyncio.Lock()
        """Serializes the decisions. They share rows, so concurrent ones would only conflict."""
        self._reading = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._attempts = Counter[str]()
        self._listed: dict[str, list[int]] = {}
        """The differing VMs of each source, as of the last ``_index``."""

    @property
    def _reader(self) -> Reader:
        return self._changes.services.database.reader

    def load(self) -> None:
        """Start the comparison's main task, if the zone was ever restored."""
        if self._is_restored:
            self._tasks.start("comparison", self._run)

    def row_changed(self, change: RowChange) -> None:
        """Wake the main task if a changed row affects the comparison, and flag what it must
        redo.
        """
        if not self._is_restored:
            return
        if change.table == Network.KIND.table:
            self._has_other_networks = True
        elif change.table == FENCES.name or _site(change, before=True) != _site(change):
            self._has_other_zone = True
        elif str(change.key).startswith(comparison.SOURCES.name("")) or self._is_ended_vm(change):
            self._has_news = True
        else:
            return
        self._wake.set()

    def _is_ended_vm(self, change: RowChange) -> bool:
        """Return True if ``change`` writes a VM in state DONE whose comparison result is
        ``ENDED``.
        """
        if (
            change.table != Vm.KIND.table
            or (change.after or {}).get("state") != State.DONE.value[0]
        ):
            return False
        return comparison.standing(self._reader, int(change.key or 0)) is Standing.ENDED

    async def _run(self) -> None:
        """Advance the comparison after each relevant row change, until cancelled.

        Each pass updates the list of sources and starts a survey task for each. If a network has
        changed, it puts the addresses of differing VMs on hold again. It closes the comparison when
        no source is awaited, and starts the task that keeps surveying differing VMs.
        """
        self._has_other_zone = self._has_other_networks = self._has_news = True
        await self._index()
        while True:
            self._wake.clear()
            if self._has_other_zone:
                self._has_other_zone = False
                self._sites = sources.Sites(self._reader)
                async with self._deciding:
                    await self._changes.decide(sources.follow_zone, self._sites)
            for source in comparison.sources(self._reader):
                if (key := ("survey", source.name)) not in self._tasks:
                    self._tasks.start(key, partial(self._pursue, source.name))
            if self._has_other_networks:
                self._has_other_networks = False
                await self._in_batches(progress.hold_again, differences.ids(self._reader))
                await self._in_batches(gateways.hold_again, gateways.ids(self._reader))
            if self._has_news:
                self._has_news = False
                await self._conclude()
                self._progressed()
                self._tasks.start("differences", self._watch_differences)
            await self._wake.wait()
            await asyncio.sleep(POLL_SECONDS)

    async def _conclude(self) -> None:
        """If no source is awaited, store the final result for each VM and close the comparison.

        It stays open if further changes have arrived meanwhile.
        """
        if not comparison.awaited(self._reader):
            await self._in_batches(progress.conclude, self._changes.read(progress.unsettled))
            async with self._deciding:
                if comparison.is_open(self._reader) and not self._has_news:
                    await self._changes.decide(progress.close)
                    differing = len(differences.ids(self._reader))
                    _log.info("the zone is compared with its hosts", differing_vms=differing)

    async def _in_batches(
        self, decision: Callable[[Call, Iterable[int]], None], oids: list[int]
    ) -> None:
        """Run ``decision`` on the VM IDs, in one transaction for each batch."""
        for batch in batched(oids, progress.BATCH):
            async with self._deciding:
                await self._changes.decide(decision, batch)
            await pause()

    async def _pursue(self, name: str) -> None:
        """Survey a source until it is compared or deleted, retrying with backoff.

        The errors of the first attempts are stored, and later ones ever more rarely.
        """
        pauses = iter(Backoff(*RETRY_SECONDS))
        for turn in count():
            if (source := comparison.source(self._reader, name)) is None:
                return
            try:
                host = self._choose_host(source, turn)
                async with self._links.to(Target(SSH, host), can_wait=True):
                    pass  # A silent host must not keep others from reading a shared datastore.
                await self._compare(name, host)
            except Unreachable as error:
                # Texts may vary with each attempt, so they are stored ever more rarely.
                if turn.bit_count() <= 1:
                    async with self._deciding:
                        await self._changes.decide(
                            sources.note_error, name, str(error) or "no answer"
                        )
                await asyncio.sleep(next(pauses))

    def _choose_host(self, source: Source, turn: int) -> str:
        """Return the host through which to read a source, rotating with the attempt number
        ``turn``.
        """
        assert self._sites is not None
        hosts = self._sites.readers.get(source.name) or [source.mounted_on or source.name]
        return hosts[turn % len(hosts)]

    async def _compare(self, name: str, host: str) -> None:
        """Survey the source ``name`` through a host, store its VMs' results, and mark it compared.

        Raises ``Unreachable`` if there is no complete answer. The VM directories in a partial
        answer are still compared.
        """
        async with self._reading[name]:
            if (source := comparison.source(self._reader, name)) is None:
                return
            source = replace(source, status=Status.AWAITED, error="")
            by_vm, mounts, error = await self._survey(source, host)
            if source.hypervisor:
                ask = partial(self._query, host)
                await gateway_survey.compare(self._changes, host, ask, notes_empty=False)
            if not source.is_shared:
                await self._read_roster(host)
                await self._read_shared(host, mounts)
            if not error:  # Only a complete answer shows what is absent.
                expected = self._changes.read(progress.residents, source)
                for oid in (*expected, *self._listed.get(name, ())):
                    by_vm.setdefault(oid, Sighting(source))
            else:
                by_vm = {oid: seen for oid, seen in by_vm.items() if seen.directories}
            batches = list(progress.batches(by_vm))
            for batch in batches:
                completed = source if batch is batches[-1] and not error else None
                async with self._deciding:
                    await self._changes.decide(progress.take_in, batch, completed)
                await pause()
        if error:
            raise Unreachable(error)

    async def _read_roster(self, host: str) -> None:
        """Await the later hosts that this host's roster names, or raise ``Unreachable``.

        A roster that cannot be opened is only logged: waiting would not repair it.
        """
        query = RosterQuery(query="roster", sealed="", with_text=True)
        sealed = "".join((await self._ask(host, query, StoredRoster)).get("pieces", ()))
        try:
            later = self._changes.read(rosters.later_hosts, sealed)
        except Unreadable as error:
            _log.warning("the list of hosts cannot be read", host=host, error=str(error))
            return
        if later:
            async with self._deciding:
                await self._changes.decide(sources.await_hosts, later)

    async def _query(self, host: str, query: Query) -> Result:
        """Return a host's result for a query, or raise ``Unreachable``."""
        timeouts = self._changes.services.config.timeouts
        factor = max(timeouts.factor(name) for name in ("ssh", "libvirt", "mount"))
        return await self._links.ask(Target(SSH, host), query, SERVER.uid, factor)

    async def _ask[T](self, host: str, query: Query, answer: type[T]) -> T:
        """Return the details of a host's result as an ``answer``, or raise ``Unreachable``."""
        result = await self._query(host, query)
        if result["outcome"] != "done":
            raise Unreachable(result.get("message", ""))
        try:
            return msgspec.convert(result.get("details", {}), answer)
        except msgspec.ValidationError as error:
            raise Unreachable(f"the answer of {host} is malformed: {error}") from None

    async def _read_shared(self, host: str, mounts: list[str]) -> None:
        """Compare the shared datastores that ``host`` can read, after storing ``mounts`` as new
        sources.

        ``mounts`` are the paths of shared datastores that the zone does not know. Datastores are
        compared before the host, because they hold the files that describe its guests. After
        ``EAGER_READERS`` attempts at a datastore, this only waits for a survey in progress.
        """
        assert self._sites is not None
        if mounts:
            async with self._deciding:
                await self._changes.decide(sources.await_mounts, host, mounts)
        known = [path for path, hosts in self._sites.readers.items() if host in hosts]
        for path in (*known, *mounts):
            self._attempts[path] += 1
            if self._attempts[path] <= EAGER_READERS:
                with suppress(Unreachable):
                    await self._compare(path, host)
            else:
                async with self._reading[path]:
                    pass

    async def _survey(
        self, source: Source, host: str
    ) -> tuple[dict[int, Sighting], list[str], str]:
        """Fetch all pages of a source's survey from a host, or raise ``Unreachable``.

        Returns:
            The sightings by VM ID, the paths of mounted shared datastores that the zone does not
            know, and the first read error or "".
        """
        assert self._sites is not None
        config = self._changes.services.config
        query = self._sites.query(source, str(config.datastore_location))
        by_vm = dict[int, Sighting]()
        errors = list[str]()
        for _ in range(PAGES_MAX):
            page = await self._ask(host, query, Page)
            sightings.add_page(by_vm, source, page)
            errors = errors or [f"{path}: {text}" for path, text in page["errors"].items()]
            if not page["next"]:
                pattern = re.compile(rf"{re.escape(query['root'])}/[0-9]{{1,10}}")
                mounts = list(filter(pattern.fullmatch, page["unlisted"]))
                return by_vm, mounts[:MOUNTS_MAX], next(iter(errors), "")
            query = {**query, "after": page["next"]}
        raise Unreachable(f"the answer of {host} has more than {PAGES_MAX} pages")

    async def _index(self) -> None:
        """Rebuild ``_listed``, which maps each source to the differing VMs to look for there."""
        listed = defaultdict[str, list[int]](list)
        for oid in differences.ids(self._reader):
            for name in sorted(self._changes.read(progress.places_to_watch, oid)):
                listed[name].append(oid)
            await pause()
        self._listed = listed

    async def _watch_differences(self) -> None:
        """Survey the differing VMs again with backoff and update their results, until none differs.

        A guest may stop or be removed, and a record may become readable. A change of ``one_key``
        ends the pause, and the hosts' rosters are then read again too.
        """
        key = self._key()
        for turn, seconds in enumerate(Backoff(*REFRESH_SECONDS)):
            if not differences.ids(self._reader):
                return
            while seconds > 0 and self._key() == key:
                await asyncio.sleep(min(seconds, KEY_SECONDS))
                seconds -= KEY_SECONDS  # noqa: PLW2901
            former, key = key, self._key()
            await self._index()
            for name, oids in self._listed.items():
                if source := sources.COMPARED.get(self._reader, comparison.host_key(name)):
                    with suppress(Unreachable):
                        host = self._choose_host(source, turn)
                        if key != former and not source.is_shared:
                            await self._read_roster(host)
                        await self._refresh(source, host, oids)
            await self._conclude()

    def _key(self) -> object:
        """Return a value that changes when the server loads a key, or the zone adopts one."""
        cipher = self._changes.services.vault.cipher()
        return cipher and cipher.keys, sealing.KeyRows.read(self._reader)

    async def _refresh(self, source: Source, host: str, oids: list[int]) -> None:
        """Survey a source again, and update the results of the VMs ``oids`` if it was fully
        read.
        """
        by_vm, _, error = await self._survey(source, host)
        if not error:
            for batch in progress.batches(
                {oid: by_vm.get(oid) or Sighting(source) for oid in oids}
            ):
                async with self._deciding:
                    await self._changes.decide(progress.refresh, batch)
                await pause()


def _site(change: RowChange, *, before: bool = False) -> object:
    """Return those fields of a changed host or datastore that determine the list of sources.

    They come from the new row, or with ``before`` from the old one. The result is None if that row
    is missing or belongs to another table.
    """
    row = change.before if before else change.after
    if row and change.table == Host.KIND.table:
        host = outlines.parse(str(row["body"]))
        return host.name, host.vm_mad, host.cluster_id
    if row and change.table == Datastore.KIND.table:
        datastore = Datastore.parse(str(row["body"]))
        return datastore.tm_mad, datastore.bridges, datastore.clusters
    return None
