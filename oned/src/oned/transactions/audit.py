"""Creates audit records.

The record of a change is stored in the same transaction as the change. A call that changes nothing,
such as a login or a refused write, gets a note: a record that is written to this server's log file
at once, and waits in memory until ``oned.api.auditor`` stores it. So creating a note never blocks
and never fails.

Nothing is recorded while auditing is disabled, and notes are subject to rate limits.
"""

from collections import deque
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import msgspec

from oned.base.clock_and_rng import Sources
from oned.base.errors import StorageError
from oned.model import standby
from oned.model.access.callers import SERVER, Caller
from oned.model.accounts import users
from oned.model.audit import describing, gaps, records
from oned.model.audit.rates import Rates, Source
from oned.model.audit.reads import RecordedReads
from oned.model.audit.records import NOBODY, Record
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.model.calls.registry import Method, integer, string
from oned.model.pools import objects
from oned.model.tables.entry import Row, Value
from oned.model.tables.table import Layout
from oned.telemetry import logs
from oned.transactions.database import ReplicatedDatabase

WAITING_MAX = 4096
"""The most notes that may wait for a leader. Further ones are only logged and counted."""

REPORT = "report"
"""The decision that queues the hooks of a call which has changed nothing. It needs no record."""

Peek = Callable[[str, Value], Any]
"""Returns the rows that a decision has read with a statement and a key, or None."""

_LOGIN = describing.action("login", string("type"), integer("user_id"))
_LEFT_OUT = describing.action("audit.left_out", string("type"), integer("count"))
_ZONE = Caller(NOBODY, SERVER.gid, "", "", frozenset(), 0, via="server")
_STRANGER = replace(_ZONE, gid=NOBODY)
_NAME_MAX = 128


class Audit:
    """The audit records of one server.

    Attributes:
        waiting: the notes that are not stored yet.
    """

    def __init__(self, database: ReplicatedDatabase, sources: Sources, *, is_enabled: bool) -> None:
        self._database = database
        self._sources = sources
        self.is_enabled = is_enabled
        self.waiting: deque[Record] = deque()
        self._rates = Rates()
        self._reads = RecordedReads()
        self._unstored = 0

    def add(
        self, call: Call, method: Method, arguments: list[Any], peek: Peek, *, is_read_only: bool
    ) -> Record | None:
        """Append the INSERT of the call's audit record to ``call.changes``, if the call needs one.

        ``peek`` gives the rows that the call has already read. ``is_read_only`` says that the zone
        is read-only, as a standby is. While auditing is off, the first such call gets the record
        of the gap instead.

        Returns:
            The record, for the caller to write to the log file, if the audit table cannot take it
            because the zone is a standby. Otherwise None.
        """
        if not (call.changes and (event := call.audit_event or _default_event(call, method))):
            return None
        if not self.is_enabled:
            if not (is_read_only and self._stays_standby(method)):
                gap = gaps.Gap(gaps.CHANGES, self._database.status().server_id)
                call.changes += gaps.change(call, begun=[gap])
            return None
        record = describing.build_record(
            _ZONE if event.caller is SERVER else event.caller,
            event.method or method,
            event.arguments if event.method else arguments,
            call.changes,
            now=call.now,
            stored=partial(self._stored, peek),
            call=None if call.replicates else call,  # Copied rows have records in their own zone.
            error=event.error,
        )
        if is_read_only and self._stays_standby(method):
            return record
        call.changes += (records.insert(call, record),)
        return None

    def _stays_standby(self, method: Method) -> bool:
        """Return True if the zone is a standby and ``method`` does not promote it.

        A standby copies its primary's audit records, so it has no IDs for records of its own.
        """
        is_standby = standby.read(self._database.reader) is not None
        return is_standby and method.name != "one.zone.promote"

    def login(
        self,
        name: str,
        address: str,
        *,
        via: str,
        way: str = "password",
        error: str = "",
        facts: Mapping[str, object] | None = None,
    ) -> None:
        """Record the outcome of a login as a note, subject to a rate limit.

        Args:
            name: the user name that the client sent. It is recorded only if the user exists.
            address: the client's address.
            via: where the user logs in, such as "console".
            way: what was checked, such as "totp" or "oidc".
            error: empty after a success; otherwise a constant in capitals, such as "WRONG_CODE".
            facts: further parameters about a verified person, whose size the caller must limit.
                Such failures have their own rate limit, so that wrong passwords cannot hide them.
        """
        failures = "refused sign-ons" if facts else "failed logins"
        source = Source(failures, address=address) if error else Source("logins", name=name)
        if error and not self._admits(source):
            return
        caller = replace(_STRANGER, address=address, via=via)
        reader = self._database.reader
        with suppress(StorageError):
            if (uid := objects.named(reader, users.KIND, name[: _NAME_MAX + 1])) is not None:
                caller = replace(caller, uid=uid, uname=name)
                if not error and (user := users.User.load(reader, uid)):
                    caller = replace(caller, gid=user.gid)
        if error or self._admits(source._replace(uid=caller.uid, gid=caller.gid)):
            self._keep(caller, _LOGIN, (way, caller.uid), error, facts)

    def refusal(
        self, caller: Caller, method: Method, arguments: Sequence[Any], failure: Failure
    ) -> None:
        """Record a refused write, or a read that lacked a right. Ignore all other failures."""
        if failure.kind is FailureKind.REFUSED and (
            method.writes or failure.code is Code.AUTHORIZATION
        ):
            self.note(caller, method, arguments, error=failure.code.name)

    def note(
        self, caller: Caller, method: Method, arguments: Sequence[Any] = (), *, error: str = ""
    ) -> bool:
        """Record a call that changed no table, such as the read of a secret, and return True.

        Return False if auditing is off, or if the call exceeds a rate limit and is only counted.
        """
        # Each of an administrator's methods has its own rate limit, so that many reads of one kind
        # cannot hide a read of another.
        kind = "refusals" if error else method.name if caller.is_admin else "other calls"
        if is_admitted := self._admits(Source(kind, caller.uid, caller.gid, caller.uname)):
            self._keep(caller, method, arguments, error)
        return is_admitted

    def read_recorder(
        self, caller: Caller, method: Method, arguments: Sequence[Any]
    ) -> Callable[..., None]:
        """Return the function for a read's ``Call.reveal``, which creates at most one note."""
        is_recorded = is_counted = False

        def reveal(credentials: Hashable = None) -> None:
            """Record that the read shows a secret, unless it repeats a read of ``credentials``.

            New ``credentials`` are exempt from the rate limit, so no other reads can hide them.
            """
            nonlocal is_recorded, is_counted
            if credentials is None:
                if not (is_recorded or is_counted):
                    is_counted = True
                    is_recorded = self.note(caller, method, arguments)
            elif self._reads.add(caller, method.name, credentials, self._sources.now()):
                if self.is_enabled and not is_recorded:
                    is_recorded = True
                    self._keep(caller, method, arguments, "")

        return reveal

    def count_omitted(self) -> None:
        """Create notes that state how many other notes were left out.

        This covers the notes that exceeded a rate limit, once its time window has ended, and those
        that did not fit into the queue, once it has room again.
        """
        for source, count in self._rates.advance(self._sources.now()).items():
            caller = replace(
                _STRANGER, uid=source.uid, gid=source.gid, uname=source.name, address=source.address
            )
            self._keep(caller, _LEFT_OUT, (source.kind, count), "")
        if self._unstored and len(self.waiting) < WAITING_MAX:
            count = self._unstored
            self._unstored = 0
            self._keep(_ZONE, _LEFT_OUT, ("only in the log", count), "")

    def _admits(self, source: Source) -> bool:
        """Count a note against its source's rate limit, and return True if it may be recorded.

        This first creates any notes that are due about earlier omitted ones.
        """
        if not self.is_enabled:
            return False
        self.count_omitted()
        return self._rates.admit(source)

    def _keep(
        self,
        caller: Caller,
        method: Method,
        arguments: Sequence[Any],
        error: str,
        facts: Mapping[str, object] | None = None,
    ) -> None:
        """Build a note, write it to the log file, and queue it for storage if there is room.

        ``facts`` are added to its parameters unchanged.
        """
        now = int(self._sources.wall())
        build = partial(describing.build_record, caller, method, arguments, now=now, error=error)
        try:
            record = build(stored=partial(self._stored, lambda *_: None))
        except StorageError:
            record = build(stored=lambda *_: None)
        if facts:
            details = records.DECODER.decode(record.details)
            details.parameters.update(facts)
            record = record._replace(details=msgspec.json.encode(details).decode())
        log([record])
        if len(self.waiting) < WAITING_MAX:
            self.waiting.append(record)
        else:
            self._unstored += 1

    def _stored(self, peek: Peek, table: Layout, key: Row) -> Row | None:
        """Return the stored row with this key, or None.

        ``peek`` is tried before the database, because most calls have already read the row.
        """
        rows = peek(table.select_one, key[0])
        return rows[0] if rows else table.read(self._database.reader, key)


def _default_event(call: Call, method: Method) -> AuditEvent | None:
    """Return the audit event of a call whose handler set none; None if it needs no record.

    All of a user's changes are recorded, except the internal one that only queues hooks
    (``REPORT``). The server's own changes are recorded only if they run an API method, or change
    users, groups or ACL rules other than by copying another zone's rows.
    """
    if call.author is not SERVER:
        return None if method.name == REPORT else AuditEvent(call.author)
    if not call.replicates and describing.changes_accounts(call.changes):
        return AuditEvent(SERVER)
    return AuditEvent(SERVER) if method.name.startswith("one.") else None


def log(found: Sequence[Record]) -> None:
    """Write records to this server's log."""
    logs.write_json("audit", [records.line(records.shown(record)) for record in found])
