"""The background work of the audit trail, so that no call waits for it.

Each server has the leader store its notes. The leader also copies the records of changes from the
table to its log, and trims the table.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
from collections.abc import Awaitable, Callable
from contextlib import suppress

import msgspec
import structlog
from aiohttp import web

from oned.api.bodies import read_short
from oned.api.dispatcher import Dispatcher
from oned.errors import OnedError, ProposalError, StorageError
from oned.model import standby
from oned.model.audit import records
from oned.model.audit.records import RECORDS, SENDERS, Record, Sender
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import recognition
from oned.model.tables.entry import Reader
from oned.transactions import audit
from oned.transactions.audit_trimming import Trimmer

PATH = "/audit"
"""The path on the API port at which the leader takes the notes of followers."""

LOG_SECONDS, STORE_SECONDS, TRIM_SECONDS = 0.5, 1.0, 5.0
"""How often each kind of work is looked for."""

BATCH_RECORDS = 256
BATCH_CHARACTERS = 64 * 1024
"""Of the notes in one log entry, unless a single one is longer."""

REPEATED_SECONDS = 5
"""A new leader logs the last records again, since the former may have died before it did."""

REPEATED_MAX = 20_000

_BODY_MAX = 8 * BATCH_CHARACTERS
_NO_USER = -2
_AFTER = f"SELECT {', '.join(RECORDS.columns)} FROM audit_records WHERE id > ? ORDER BY id LIMIT ?"  # noqa: S608
_FIRST_REPEATED = (
    "SELECT MIN(id) FROM audit_records WHERE id > ?1 - ?2 AND id <= ?1 AND time >= "
    "(SELECT MAX(time) FROM audit_records WHERE id > ?1 - ?2 AND id <= ?1 AND NOT is_note) - ?3"
)

_log = structlog.get_logger()


class _Batch(msgspec.Struct, frozen=True):
    sender: Sender
    notes: list[Record]


def store_notes(call: Call, batch: _Batch) -> None:
    """Store a batch, unless that has been done and only the answer was lost."""
    call.require(RECORDS.level, "The audit trail")
    if SENDERS.get(call.reader, batch.sender.server_id) != batch.sender:
        draft = Draft(call)
        draft.put(SENDERS, batch.sender)
        draft.commit(*[records.insert(call, each) for each in batch.notes])


class Auditor:
    """One for each server."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._changes = dispatcher.changes
        self._leader = dispatcher.leader
        self._services = services = dispatcher.changes.services
        self._database = services.database
        self._audit = services.audit
        self._tasks: list[asyncio.Task[None]] = []
        self._batch: _Batch | None = None
        self._term = -1
        self._logged = 0
        self._seen: int | None = None
        self._trimmer: tuple[int, Trimmer] | None = None

    def start(self) -> None:
        work = (
            (self.log_changes, LOG_SECONDS),
            (self.store_notes, STORE_SECONDS),
            (self.trim, TRIM_SECONDS),
        )
        self._tasks = [asyncio.create_task(_repeat(*each)) for each in work]

    async def stop(self) -> None:
        """Stop, after a short attempt to finish the work."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        with suppress(OnedError, Failure, TimeoutError):
            async with asyncio.timeout(STORE_SECONDS):
                await self.log_changes()
                await self.store_notes()

    async def log_changes(self) -> None:
        """On the leader, write the records of the changes since the last time to the log."""
        database = self._database
        if not database.leads() or self._is_standby():
            self._term = -1
            self._seen = records.last_id(database.reader)
            return
        if self._term != database.term:
            last = self._seen if self._seen is not None else records.last_id(database.reader)
            found = database.reader.rows(_FIRST_REPEATED, (last, REPEATED_MAX, REPEATED_SECONDS))
            self._term, self._logged = database.term, int(found[0][0] or last + 1) - 1
        while found := database.reader.rows(_AFTER, (self._logged, BATCH_RECORDS)):
            page = list(map(Record._make, found))
            audit.log([each for each in page if not each.is_note])
            self._logged = self._seen = page[-1].id
            await asyncio.sleep(0)

    async def store_notes(self) -> None:
        """Have the leader store the notes that wait. A batch is repeated until it has."""
        self._audit.count_omitted()
        services = self._services
        waiting = self._audit.waiting
        while (waiting or self._batch) and not (services.zone_disabled or services.is_read_only):
            if services.level < RECORDS.level:
                waiting.clear()
                return
            self._batch = self._batch or self._next_batch()
            if self._database.leads():
                await self._changes.decide(store_notes, self._batch)
            else:
                body = msgspec.json.encode(self._batch).decode()
                signed = f"{_signature(self._database.reader, body)} {body}"
                await self._leader.post(PATH, signed.encode(), _NO_USER)
            self._batch = None

    def _next_batch(self) -> _Batch:
        waiting = self._audit.waiting
        notes = list[Record]()
        size = 0
        while waiting and len(notes) < BATCH_RECORDS and size < BATCH_CHARACTERS:
            notes.append(waiting.popleft())
            size += len(notes[-1].objects) + len(notes[-1].details)
        server = self._database.status().server_id
        return _Batch(Sender(server, self._services.sources.token(8)), notes)

    async def answer_follower(self, request: web.BaseRequest) -> web.Response:
        """Store a follower's notes. Only the zone's members have the key that signs them."""
        signature, _, body = (await read_short(request, _BODY_MAX)).partition(" ")
        try:
            expected = _signature(self._database.reader, body)
            if not (expected and hmac.compare_digest(expected.encode(), signature.encode())):
                raise web.HTTPForbidden(text="Only the servers of this zone store audit records")
            await self._changes.decide(store_notes, msgspec.json.decode(body, type=_Batch))
        except (Failure, ProposalError, StorageError):
            raise web.HTTPServiceUnavailable from None
        return web.Response(text="")

    async def trim(self) -> None:
        """On the leader, delete the records that are too old or too many."""
        services = self._services
        term = self._database.term
        may_write = self._database.leads() and not (services.zone_disabled or services.is_read_only)
        known = self._trimmer
        self._trimmer = None
        if may_write and self._term == term and self._logged:
            trimmer = known[1] if known and known[0] == term else Trimmer(self._changes)
            await trimmer.trim(self._logged)
            self._trimmer = term, trimmer

    def _is_standby(self) -> bool:
        """Its primary logs the records that it copies."""
        return self._services.is_read_only and standby.read(self._database.reader) is not None


def _signature(reader: Reader, body: str) -> str:
    keys = recognition.read(reader)
    digest = hashlib.sha256(body.encode()).hexdigest()
    return hmac.new(keys[0], f"audit {digest}".encode(), "sha256").hexdigest() if keys else ""


async def _repeat(work: Callable[[], Awaitable[None]], seconds: float) -> None:
    while True:
        try:
            await work()
        except (OnedError, Failure) as error:  # no leader, or no database: others report that
            _log.debug("work on the audit trail is retried", error=str(error))
        except Exception:  # noqa: BLE001  # the root of a task
            _log.exception("work on the audit trail failed unexpectedly")
        await asyncio.sleep(seconds)
