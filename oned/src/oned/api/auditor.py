"""Does the audit trail's work in the background, so that no call waits for it.

Notes are queued in memory, and each server sends its own to the leader, which stores them in the
audit table. The leader also copies the records of changes from the table to its log file, and
deletes old records.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

import msgspec
import structlog

from oned.api.dispatcher import Dispatcher
from oned.api.peer_calls import Procedure
from oned.base.background import Supervisor
from oned.base.errors import OnedError
from oned.model import standby
from oned.model.audit import gaps, records
from oned.model.audit.records import RECORDS, SENDERS, Record, Sender
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.raft.types import Reign
from oned.transactions import audit
from oned.transactions.audit_trimming import Trimmer

LOG_SECONDS, STORE_SECONDS, TRIM_SECONDS = 0.5, 1.0, 5.0
"""The intervals of the tasks that log, store and trim records."""

BATCH_RECORDS = 256
BATCH_CHARACTERS = 64 * 1024
"""A batch, which becomes one log entry, takes no further note once it has this size."""

REPEATED_SECONDS = 5
"""A new leader logs the last records again, since the former may have died before it did."""

REPEATED_MAX = 20_000

_AFTER = f"SELECT {', '.join(RECORDS.columns)} FROM audit_records WHERE id > ? ORDER BY id LIMIT ?"  # noqa: S608
_FIRST_REPEATED = (
    "SELECT MIN(id) FROM audit_records WHERE id > ?1 - ?2 AND id <= ?1 AND time >= "
    "(SELECT MAX(time) FROM audit_records WHERE id > ?1 - ?2 AND id <= ?1 AND NOT is_note) - ?3"
)

_log = structlog.get_logger()


class NoteBatch(msgspec.Struct, frozen=True):
    """A batch of one server's notes. ``sender`` has a random ID that identifies a retry."""

    sender: Sender
    notes: list[Record]


STORE_NOTES = Procedure("audit notes", NoteBatch, type(None), writes=True)


def store_notes(call: Call, batch: NoteBatch) -> None:
    """Add to ``call`` the changes that insert a batch of notes into the audit table.

    The batch's ID is stored as its sender's latest. If that ID is already stored, nothing is added,
    so a retry after a lost answer is harmless.
    """
    if SENDERS.get(call.reader, batch.sender.server_id) != batch.sender:
        draft = Draft(call)
        draft.put(SENDERS, batch.sender)
        draft.commit(*[records.insert(call, note) for note in batch.notes])


class GapReport(msgspec.Struct, frozen=True):
    """The gaps in the audit trail that one server knows to have begun or ended."""

    begun: list[gaps.Gap]
    ended: list[gaps.Gap]


STORE_GAPS = Procedure("audit gaps", GapReport, type(None), writes=True)


def store_gaps(call: Call, report: GapReport) -> None:
    """Open and close the reported gaps, with their records. Repeating it changes nothing."""
    Draft(call).commit(*gaps.change(call, report.begun, report.ended))


class Auditor:
    """Runs the periodic tasks of the audit trail. Each server has one instance."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for other servers' notes and gaps. No task runs until ``start``."""
        self._changes = dispatcher.changes
        self._leader = dispatcher.leader
        self._services = services = dispatcher.changes.services
        self._database = services.database
        self._audit = services.audit
        self._tasks = Supervisor("work on the audit trail failed unexpectedly")
        self._batch: NoteBatch | None = None
        self._reign: Reign | None = None
        self._logged = 0
        self._seen: int | None = None
        self._trimmer: tuple[Reign, Trimmer] | None = None
        self._leader.peer_calls.serve(STORE_NOTES, self._store_batch)
        self._leader.peer_calls.serve(STORE_GAPS, self._store_gaps)

    def start(self) -> None:
        """Start the periodic tasks that log, store and trim records, and report gaps."""
        for name, work, seconds in (
            ("log audit records", self.log_changes, LOG_SECONDS),
            ("store audit notes", self.store_notes, STORE_SECONDS),
            ("report gaps in the audit trail", self.report_gaps, STORE_SECONDS),
            ("trim the audit trail", self.trim, TRIM_SECONDS),
            ("drop old receipts", self._changes.keyed.trim, TRIM_SECONDS),
        ):
            self._tasks.repeat(name, partial(_tolerate_outage, work), seconds, aligned=True)

    async def stop(self) -> None:
        """Stop the periodic tasks, then try briefly to log and store the remaining records."""
        await self._tasks.stop()
        with suppress(OnedError, Failure, TimeoutError):
            async with asyncio.timeout(STORE_SECONDS):
                await self.log_changes()
                await self.store_notes()

    async def log_changes(self) -> None:
        """On the leader, copy new records of changes from the audit table to the log file.

        A follower or a standby only remembers the last record's ID. If it becomes the leader, it
        starts ``REPEATED_SECONDS`` before that record.
        """
        database = self._database
        if not database.leads() or self._is_standby():
            self._reign = None
            self._seen = records.last_id(database.reader)
            return
        if self._reign != database.reign:
            last = self._seen if self._seen is not None else records.last_id(database.reader)
            rows = database.reader.rows(_FIRST_REPEATED, (last, REPEATED_MAX, REPEATED_SECONDS))
            self._reign, self._logged = database.reign, int(rows[0][0] or last + 1) - 1
        while rows := database.reader.rows(_AFTER, (self._logged, BATCH_RECORDS)):
            page = list(map(Record._make, rows))
            audit.log([record for record in page if not record.is_note])
            self._logged = self._seen = page[-1].id
            await asyncio.sleep(0)

    async def store_notes(self) -> None:
        """Send this server's queued notes to the leader in batches, to be stored.

        If a batch fails, the error is raised, and the next run retries the same batch. Notes stay
        queued while the zone is disabled or read-only.
        """
        self._audit.count_omitted()
        services = self._services
        waiting = self._audit.waiting
        while (waiting or self._batch) and not (services.zone_disabled or services.is_read_only):
            self._batch = self._batch or self._next_batch()
            if self._database.leads():
                await self._changes.decide(store_notes, self._batch)
            else:
                await self._leader.call(STORE_NOTES, self._batch)
            self._batch = None

    def _next_batch(self) -> NoteBatch:
        """Remove the oldest notes from the queue, and return them as a batch with a random ID."""
        waiting = self._audit.waiting
        notes = list[Record]()
        size = 0
        while waiting and len(notes) < BATCH_RECORDS and size < BATCH_CHARACTERS:
            notes.append(waiting.popleft())
            size += len(notes[-1].objects) + len(notes[-1].details)
        server = self._database.status().server_id
        return NoteBatch(Sender(server, self._services.sources.token(8)), notes)

    async def _store_batch(self, batch: NoteBatch, _address: str) -> None:
        """On the leader, store a follower's notes in the audit table."""
        await self._changes.decide(store_notes, batch)

    async def report_gaps(self) -> None:
        """Update the zone's stored list of audit gaps, the periods in which auditing is off.

        Open a gap for this server if its auditing is off, and close that gap if it is on again.
        Nothing is written if the list is already right. The leader also closes the gaps that former
        leaders and deleted servers have left open.
        """
        services = self._services
        database = self._database
        if not database.serves():
            return
        is_on = self._audit.is_enabled
        stored = gaps.open_gaps(database.reader)
        if (is_on and not stored) or services.zone_disabled or services.is_read_only:
            return
        own = gaps.Gap(gaps.OTHER_CALLS, database.status().server_id)
        actual = stored - {own} if is_on else stored | {own}
        if database.leads():
            members = [member.server_id for member in database.configuration().members]
            actual = gaps.still_open(actual, own.server_id, members, is_on=is_on)
        if actual != stored:
            report = GapReport(sorted(actual - stored), sorted(stored - actual))
            if database.leads():
                await self._changes.decide(store_gaps, report)
            else:
                await self._leader.call(STORE_GAPS, report)

    async def _store_gaps(self, report: GapReport, _address: str) -> None:
        """On the leader, store the gaps that a follower reports."""
        await self._changes.decide(store_gaps, report)

    async def trim(self) -> None:
        """On the leader, delete logged records that exceed the limits on age or number.

        Does nothing while the zone is disabled or read-only, or before ``log_changes`` has run in
        this term.
        """
        services = self._services
        reign = self._database.reign
        may_write = self._database.leads() and not (services.zone_disabled or services.is_read_only)
        previous = self._trimmer
        self._trimmer = None
        if may_write and self._reign == reign and self._logged:
            trimmer = previous[1] if previous and previous[0] == reign else Trimmer(self._changes)
            await trimmer.trim(self._logged)
            self._trimmer = reign, trimmer

    def _is_standby(self) -> bool:
        """Return True if the zone is a standby, whose records its primary has already logged."""
        return self._services.is_read_only and standby.read(self._database.reader) is not None


async def _tolerate_outage(work: Callable[[], Awaitable[None]]) -> None:
    """Run ``work``, and log expected errors, such as a missing leader, only at debug level."""
    try:
        await work()
    except (OnedError, Failure) as error:
        _log.debug("work on the audit trail is retried", error=str(error))
