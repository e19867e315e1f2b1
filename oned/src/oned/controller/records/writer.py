"""Sends outdated VM records to their hosts in batches, and attaches records to orders.

A VM record's site is normally beside the disks. A *record deposit* is the request to write one
record. The *agenda* lists the VMs whose records are due.
"""

import asyncio
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import batched, count, islice

import msgspec
import structlog

from oned.agent.protocol import Order, Result
from oned.agent.protocol.records import Deposit, WriteRecords, Written
from oned.base.advice import RUN_FSCK, here
from oned.controller.drivers.interface import Unreachable
from oned.controller.links import Links
from oned.controller.records.agenda import Agenda
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools.objects import named
from oned.model.tables.orders import SSH, OpenOrder, Target
from oned.resources.hosts import outlines
from oned.resources.hosts.model import ERROR, OFFLINE, Host
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.operations.deploy import Deploy
from oned.resources.vms.records import envelope, sites
from oned.resources.vms.records.building import Builder
from oned.resources.vms.records.sites import Site
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

ROUND_SECONDS = 0.5
"""Changes within this time share a write."""
PER_SECOND = 100
"""The rate of rewriting unchanged VMs' records, after an upgrade, an election or a new key."""
FIRST_BOOTS, FIRST_BOOTS_SECONDS = 10, 60.0
"""So many first boots in this time carry a record. A further new VM gets one only once it runs,
because two records would add more than 5 % to the CPU time of starting many VMs."""
BATCH = 16
ANSWER_SECONDS = 60.0
KEY_SECONDS = 5.0
"""The interval between checks for a new ``one_key``."""

_log = structlog.get_logger()


@dataclass(slots=True)
class _Queue:
    """What waits for one host: the site of each VM, and the VM of each obsolete directory."""

    due: dict[int, Site] = field(default_factory=dict)
    obsolete: dict[str, int] = field(default_factory=dict)


class RecordWriter:
    """Writes records during one term of an active zone."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks, agenda: Agenda) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._agenda = agenda
        self._unwritten = changes.services.observed.unwritten_records
        self._queues: dict[str, _Queue] = {}
        self._detached: dict[int, set[Site]] = {}
        self._listed: set[str] = set()
        """The hosts that have listed their detached records."""
        self._builder = Builder(self._call())
        self._first_boots: deque[float] = deque(maxlen=FIRST_BOOTS)
        self._serials = count()
        self._has_work = asyncio.Event()

    def attach(self, row: OpenOrder, order: Order) -> Order:
        """Return a copy of ``order``, an action for a host, that also carries its VM's current
        record.

        ``order`` is returned unchanged if orders of its kind carry no record, a rate limit is
        reached, or the record cannot be written now.
        """
        if sites.may_carry(row) and self._admit(row):
            call = self._call()
            site = sites.of_order(call, row)
            self._builder.advance(call)
            if site and (deposit := self._deposit(call, row.oid, site)):
                return {**order, "record": deposit}
        return order

    def _admit(self, row: OpenOrder) -> bool:
        """Apply the rate limit for records that accompany a VM's first boot.

        Return True if the order passes.

        ``FIRST_BOOTS`` first boots pass in ``FIRST_BOOTS_SECONDS``, and each that passes is
        counted. All other orders pass.
        """
        if row.purpose != Deploy.KIND.name:
            return True
        now = self._changes.services.sources.now()
        times = self._first_boots
        if len(times) == times.maxlen and now - times[0] < FIRST_BOOTS_SECONDS:
            return False
        times.append(now)
        return True

    async def run(self) -> None:
        """Move due VMs from the agenda to their hosts' queues, until cancelled.

        All VMs are due at the start, and whenever the zone's encryption key changes.
        """
        self._agenda.wake = self._has_work.set
        used_key: bytes | None = None
        while True:
            await asyncio.sleep(ROUND_SECONDS)
            cipher = self._changes.read(sealing.find_key)
            if (key := cipher.keys[0] if cipher else b"") != used_key:
                used_key = key
                self._agenda.add_all(self._changes.read(sites.live_vms))
            await self._route(self._agenda.take(int(PER_SECOND * ROUND_SECONDS)))
            if not self._agenda:
                self._has_work.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(KEY_SECONDS):
                        await self._has_work.wait()

    def _call(self) -> Call:
        """Return a read-only ``Call`` on the current tables."""
        return self._changes.read(lambda call: call)

    async def _route(self, oids: list[int]) -> None:
        """Add VMs to their hosts' queues in one step, so that they form batches.

        A VM without a site is forgotten, and its detached records are queued for deletion.
        """
        routed: dict[int, Site] = {}
        for batch in batched(oids, 4 * BATCH):
            call = self._call()
            for oid in batch:
                if site := sites.of_vm(call, oid):
                    routed[oid] = site
                else:
                    self._agenda.forget(oid)
                    self._settle(oid, "")
            await pause()
        for oid, site in routed.items():
            self._queue(site.host).due[oid] = site

    def _queue(self, host: str) -> _Queue:
        """Return a host's queue. If it has none, create one and start the task that sends it."""
        if host not in self._queues:
            self._queues[host] = _Queue()
            self._tasks.start(("records", host), partial(self._drain, host))
        return self._queues[host]

    async def _drain(self, host: str) -> None:
        """Send batches to a host until its queue is empty, and then delete the queue.

        If the host is offline or does not answer, its remaining VMs return to the agenda for a
        later retry.
        """
        queue = self._queues[host]
        try:
            while (queue.due or queue.obsolete) and self._state_of(host) != OFFLINE:
                await self._send_batch(host, queue)
            error = ""
        except (Unreachable, TimeoutError) as failure:
            # A host in ERROR is a standing problem already.
            error = "" if self._state_of(host) == ERROR else str(failure) or "no answer"
        del self._queues[host]
        for oid in queue.due:
            if self._changes.read(self._may_write, oid, host):
                self._retry(oid, error and f"{host}: {error}")
        if queue.obsolete:
            self._listed.discard(host)

    def _state_of(self, host: str) -> int | None:
        """Return the STATE of the host with this name, or None if the zone has no such host."""
        reader = self._changes.services.database.reader
        oid = named(reader, Host.KIND, host)
        outline = None if oid is None else outlines.load(reader, oid)
        return outline.state if outline else None

    async def _send_batch(self, host: str, queue: _Queue) -> None:
        """Send a host its next batch of record writes and deletions.

        Schedule a retry for each failed write.

        If sending raises, the batch's VMs return to ``queue``. If the host's answer lists detached
        records that were not known, their VMs are added to the agenda.
        """
        # The timeout is outside, so that it does not drop the connection of the host's orders.
        async with (
            asyncio.timeout(ANSWER_SECONDS),
            self._links.to(Target(SSH, host), can_wait=True) as connection,
        ):
            query, sent = self._build_batch(host, queue)
            if not (query["deposits"] or query["obsolete"]):
                await pause()
                return
            try:
                written = _parse(await connection.ask(query), query)
            except BaseException:
                queue.due = sent | queue.due
                self._listed.discard(host)
                raise
        self._listed.add(host)
        for path in written.get("detached", ()):
            if (oid := self._changes.read(sites.vm_of_detached, path)) is not None:
                known = self._detached.setdefault(oid, set())
                site = Site(host, path, True)
                if site not in known:
                    known.add(site)
                    self._agenda.add([oid])
            await pause()
        for oid, site in sent.items():
            if error := written.get("errors", {}).get(site.directory):
                self._retry(oid, f"{host}: {error}")
            else:
                self._settle(oid, site.directory)

    def _build_batch(self, host: str, queue: _Queue) -> tuple[WriteRecords, dict[int, Site]]:
        """Remove the next batch from ``queue``, and build the query that writes and deletes its
        records.

        Returns the query, and the site of each record to write, by VM ID. A VM whose site has
        changed, or whose record cannot be built now, returns to the agenda.
        """
        call = self._call()
        sent = {}
        self._builder.advance(call)
        unlisted = [] if host in self._listed else sites.detaching_datastores(call)
        query = WriteRecords(query="write-records", deposits=[], obsolete=[], datastores=unlisted)
        for oid in list(islice(queue.due, BATCH)):
            if (site := queue.due.pop(oid)) != sites.of_vm(call, oid):
                self._agenda.add([oid])
            elif deposit := self._deposit(call, oid, site):
                query["deposits"].append(deposit)
                sent[oid] = site
        for path in list(islice(queue.obsolete, BATCH)):
            home = sites.of_vm(call, oid := queue.obsolete.pop(path))
            if (home and home.directory == path) or not self._may_write(call, oid, host):
                self._detached.setdefault(oid, set()).add(Site(host, path, True))
            else:
                query["obsolete"].append(path)
        return query, sent

    def _may_write(self, call: Call, oid: int, host: str) -> bool:
        """Return True if a VM's record on a host may be changed. Otherwise put the VM on hold.

        A restored zone must first compare the existing record with its database.
        """
        is_allowed = comparison.may_write_record(call.reader, oid, host)
        if not is_allowed:
            self._agenda.hold(oid)
            self._unwritten.discard(oid)
        return is_allowed

    def _deposit(self, call: Call, oid: int, site: Site) -> Deposit | None:
        """Build and seal a VM's record, watch the objects that it refers to, and return its
        deposit.

        If that is not possible now, queue the VM for later and return None.
        """
        if not self._may_write(call, oid, site.host):
            return None
        try:
            record = self._builder.load(oid)
            sealed = envelope.seal(sealing.zones_key(call), record)
        except (Failure, envelope.TooLarge) as error:
            self._retry(oid, error.text if isinstance(error, Failure) else str(error))
            return None
        except Exception:  # noqa: BLE001  # a damaged row must stop neither orders nor other VMs
            _log.exception("a VM's record cannot be built", vm=oid)
            self._retry(oid, f"the record cannot be built: run {RUN_FSCK.fit(here())}")
            return None
        self._agenda.watch(record)
        if site.is_detached:
            self._detached.setdefault(oid, set()).add(site)
        return Deposit(
            directory=site.directory,
            sealed=sealed,
            serial=next(self._serials),
            is_detached=site.is_detached,
        )

    def _retry(self, oid: int, error: str) -> None:
        """Put a VM on the agenda for a delayed retry.

        A non-empty ``error`` also lists the VM among the zone's problems, and is logged the first
        time. The error is ignored while the VM has an operation in progress.
        """
        self._agenda.delay(oid)
        # An operation may have yet to create the directory, or may just have deleted it.
        if error and not OPERATIONS.get(self._changes.services.database.reader, oid):
            if oid not in self._unwritten:
                _log.warning("a VM's record cannot be written", vm=oid, error=error)
            self._unwritten.add(oid)

    def _settle(self, oid: int, directory: str) -> None:
        """Note that a VM's record is now current in ``directory``, or with "" that the VM needs
        none.

        This clears the VM's write failure, and queues its detached records in other directories for
        deletion.
        """
        self._unwritten.discard(oid)
        for site in sorted(self._detached.pop(oid, ())):
            # The same path on another host may be the same directory.
            if site.directory == directory:
                self._detached.setdefault(oid, set()).add(site)
            else:
                self._queue(site.host).obsolete[site.directory] = oid


def _parse(result: Result, query: WriteRecords) -> Written:
    """Return a host's validated answer. A failed or malformed one gives each deposit an error."""
    if result["outcome"] == "done":
        with suppress(msgspec.ValidationError):
            return msgspec.convert(result.get("details", {}), Written)
    error = result.get("message") or "the answer is malformed"
    return Written(errors={deposit["directory"]: error for deposit in query["deposits"]})
