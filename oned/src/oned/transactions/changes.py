"""The write path: read, decide, replicate, answer.

A decision is valid only if no row that it read has a pending change. Otherwise the call waits for
that change and is decided again. Nothing is awaited between the last read and queueing the change,
so the reads are still current when it is applied.

Each run of a hook is stored as a job. An imported or restored zone is not active until it may act
on its hosts.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Sequence
from contextlib import suppress
from copy import copy
from functools import partial
from itertools import chain
from typing import Any, Concatenate

from msgspec import Struct

from oned.agent.protocol import Query, Result
from oned.base.errors import Busy, NotLeader, ProposalError, TemplateError, without_frames
from oned.conversion import gate
from oned.model import activation, standby
from oned.model.access.callers import SERVER, Caller
from oned.model.accounts import protection, users
from oned.model.accounts.denials import DENIALS
from oned.model.audit.records import Record
from oned.model.calls.call import Call
from oned.model.calls.effects import Effect
from oned.model.calls.failures import Failure, FailureKind, internal_error, transient, zone_disabled
from oned.model.calls.registry import Method
from oned.model.calls.slices import Unfinished
from oned.model.calls.values import with_warnings
from oned.model.federation import membership
from oned.model.federation.app_jobs import JOBS, PROGRESS
from oned.model.federation.log import LOG
from oned.model.federation.scopes import CLEANUPS
from oned.model.tables import attributes, orders, rows
from oned.model.tables.entry import Change
from oned.model.tables.orders import Target
from oned.model.tables.rows import Key
from oned.raft.types import Term
from oned.resources.accounts.receipts import Once
from oned.resources.federation import shared
from oned.resources.hooks import shared_calls
from oned.resources.hooks.call_events import CallEvent, Request
from oned.resources.hooks.queue import ARGUMENTS_MAX
from oned.resources.zone.credentials import digests
from oned.resources.zone.standby.following import apply_archived
from oned.transactions import audit, templates
from oned.transactions.effects import Effects
from oned.transactions.fair_scheduling import pause
from oned.transactions.keyed_calls import KeyedCalls
from oned.transactions.outbox import Outbox
from oned.transactions.readers import Bulky, Contended, Current, NeedsHostQuery, TrackedReader
from oned.transactions.reservations import CHANGE_MAX, Hold, WriteBudget, change_limit
from oned.transactions.row_locks import NO_TICKET, Pending
from oned.transactions.services import TransactionServices, ZoneState
from oned.transactions.slicing import LongWork
from oned.transactions.throttle import BULK, Throttle, characters

ROUNDS_MAX = 100
"""The most attempts to decide one call. After that it is refused as busy."""

ASKING_SECONDS = 25.0
"""How long a call waits for a restored zone to find out whether it is active."""

HELD_SECONDS = 8.0
"""How long a call waits while ``Changes.is_held``.

A follower that forwards the call gives up after 10 seconds.
"""

_POLL_SECONDS = 0.05

_USERS = users.KIND.table
_MEMBERSHIP = Key(attributes.TABLE, "name", membership.NAME)
_PROTECTION = Key(attributes.TABLE, "name", protection.ON.name)
_OF_FEDERATION = (_MEMBERSHIP, *(Key(it.name) for it in (LOG, CLEANUPS, DENIALS, JOBS, PROGRESS)))

Forward = Callable[[Method, list[Any], Callable[[], Caller], Once | None], Awaitable[bytes | None]]

_Change = tuple[asyncio.Future[None], asyncio.Future[None]]
"""The outcome of a change, and the future on which its call waits for that."""

_HARMLESS = (activation.SURVEY, standby.ARCHIVE_QUERY)
"""The only host queries that a zone may send while it is not active."""


class Decision(Struct, frozen=True):
    """The result of running a method's handler.

    Attributes:
        term: the Raft term of its reads.
        size: characters of its change.
        event: describes the call, if a hook or subscriber wants it.
        unstored: its audit record, if the change cannot carry it.
    """

    call: Call
    term: Term
    answer: bytes
    size: int
    event: CallEvent | None
    unstored: Record | None


class _Queued(Struct, frozen=True):
    """What a call keeps while its change is replicated. The decision's objects are freed first."""

    change: _Change | None
    answer: bytes
    warnings: Sequence[str]
    effect: Effect | None
    event: CallEvent | None
    unstored: Record | None
    refusal: str


async def _ask_without_driver(target: Target, _query: Query, _uid: int) -> Result:
    """Fail every host query. This is the default of ``Changes.ask``."""
    return Result(outcome="failed", message=f"this server has no driver {target.driver}")


class Changes:
    """Carries out the calls that change something, and the leader's own decisions.

    Attributes:
        ask: sends a decision's query to a host, on behalf of the user with this id.
        forward: has the master zone run a call, or returns None if this zone is to run it.
        federation_changed: called after a change of the zone's role, or of its federation's log.
        loses_writes: returns True if the only server's database file is gone.
        is_held: clients' writes wait, because the zone may have gone back in time.
    """

    def __init__(self, services: TransactionServices) -> None:
        self.services = services
        self.ask: Callable[[Target, Query, int], Awaitable[Result]] = _ask_without_driver
        self.forward: Forward | None = None
        self.federation_changed: Callable[[], None] = lambda: None
        self.is_held = False
        self.loses_writes: Callable[[], bool] = lambda: False
        self.outbox = Outbox(services)
        self.effects = Effects(services.database, services.sources.now)
        self.keyed = KeyedCalls(services, self.carry_out, self.decide)
        self._pending = Pending()
        self._write_budget = WriteBudget()
        rate = services.config.xmlrpc.bulk_write_rate * 1024
        self._throttle = Throttle(rate, services.sources.now, services.count_rejection)
        self._ids_valid_in: tuple[object, ...] = ()
        self._ids: dict[str, int] = {}

    def read[**P, T](
        self, look: Callable[Concatenate[Call, P], T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Call ``look`` with a read-only ``Call`` on the current tables, and return its result."""
        call = self.services.call(look.__name__, SERVER, Current(self.services))
        return look(call, *args, **kwargs)

    async def decide[**P](
        self, decision: Callable[Concatenate[Call, P], None], *args: P.args, **kwargs: P.kwargs
    ) -> None:
        """Run ``decision`` as a handler on the server's own behalf, and wait until its change is
        applied.

        It is repeated after a conflict. Like an API call, it can raise ``Failure``,
        ``TemplateError`` or ``ProposalError``.
        """

        def handler(call: Call) -> str:
            """Run the decision with its arguments, and return an empty answer."""
            decision(call, *args, **kwargs)
            return ""

        await self.carry_out(
            Method.internal(decision.__name__, handler), [], SERVER, lambda: SERVER
        )

    async def carry_out(  # noqa: PLR0912 - a further coroutine would slow every write
        self,
        method: Method,
        arguments: list[Any],
        caller: Caller,
        authenticate: Callable[[], Caller],
        once: Once | None = None,
    ) -> bytes:
        """Run a write method, and return its encoded answer once the change is applied locally.

        In a federation, a method that writes shared rows may be forwarded to the master zone
        instead. This also audits the call, reports it to hooks and subscribers, and runs the side
        effect that the handler has requested, such as a leadership transfer.

        Args:
            method: the method to run.
            arguments: its parameters. Templates among them are replaced by their parsed form.
            caller: the authenticated user.
            authenticate: checks the session again after each wait.
            once: given by ``KeyedCalls.carry_out``.

        Raises:
            Failure, TemplateError, ProposalError: nothing was changed, unless they say otherwise.
            PassToNewLeader: this server has stepped down, and the next leader must run the call.
        """
        if caller is not SERVER and self._is_asking():
            await self._wait_while_asking(method)
            caller = authenticate()
        is_shared = False
        if method.at_master and self.forward and self.services.membership.epoch:
            try:
                forwarded = await self.forward(method, arguments, authenticate, once)
                if forwarded is not None:
                    return forwarded
            except Failure as error:
                await self._report_forwarded(method, arguments, caller, error)
                raise
            caller = authenticate()
            is_shared = shared_calls.is_shared(method)
        request = None
        if is_shared or self.outbox.wants(method.name):
            request = Request(method, tuple(arguments), arguments)
        try:
            queued = await self._queue(
                method, arguments, caller, authenticate, request=request, once=once
            )
            if queued.change:
                outcome, ended = queued.change
                await ended
                if (failure := outcome.exception()) is not None:
                    raise copy(failure)  # The future must not keep this call's frames.
                if queued.unstored:
                    audit.log([queued.unstored])
                if queued.event:  # The entry already contains the hooks' jobs.
                    self.outbox.publish(queued.event)
                    request = None
            effect = queued.effect
            answer = None if effect is None else await self.effects.carry_out(effect)
        except (Failure, TemplateError) as error:
            if request:
                await self.report(request.failed(self.outbox.view(), error), caller)
            raise
        if not queued.change and caller is not SERVER and method.name.startswith("one."):
            self.services.audit.note(caller, method, arguments, error=queued.refusal)
        if request and queued.event:
            await self.report(queued.event, caller)
        response = queued.answer if answer is None else self.services.encode(answer)
        return with_warnings(response, queued.warnings) if queued.warnings else response

    async def _wait_while_asking(self, method: Method) -> None:
        """Wait, up to a timeout, while the zone checks whether it may accept changes.

        It may be checking whether it has lost changes (``is_held``) or, as a restored copy, whether
        its original still runs. If the zone turns out to be active, the call and its hooks can then
        run normally. ``one.zone.*`` methods never wait.

        Raises:
            Failure: the wait for the check of lost changes has timed out. The other wait just
                returns.
        """
        if method.name.startswith("one.zone."):  # servers may be added meanwhile
            return
        was_held = self.is_held
        with suppress(TimeoutError):
            async with asyncio.timeout(HELD_SECONDS if was_held else ASKING_SECONDS):
                while self._is_asking():  # noqa: ASYNC110
                    await asyncio.sleep(_POLL_SECONDS)
        if was_held and self._is_asking():
            raise transient("Nothing was changed: the zone is checking for lost changes, try again")

    def _is_asking(self) -> bool:
        """Return True while clients' writes must wait for one of two checks.

        Either the zone is checking whether it has lost changes, or it is a restored copy that is
        checking whether its original still runs.
        """
        return self.is_held or self.services.zone.value.phase is activation.Phase.ASKING

    async def _report_forwarded(
        self, method: Method, arguments: list[Any], caller: Caller, error: Failure
    ) -> None:
        """Tell this zone's hooks and subscribers that a write forwarded to the master zone has
        failed.

        This applies only in a federation whose shared log delivers the events of successful calls.
        A failure with an unknown outcome is not reported, because the call may have succeeded, and
        its event may still arrive in that log.
        """
        if error.kind is FailureKind.UNKNOWN or not self.outbox.wants(method.name):
            return
        if self.services.membership.epoch:
            parsed = [*arguments]
            for position in templates.parse_short(method, parsed):
                parsed[position] = await templates.parse_long(parsed[position])
            request = Request(method, arguments, parsed)
            await self.report(request.failed(self.outbox.view(), error), caller)

    async def report(self, event: CallEvent, caller: Caller) -> None:
        """Publish the event of a call that changed nothing, and try to queue its hooks' jobs.

        The jobs get a log entry of their own, which only the leader can write.

        No jobs are queued for a call forwarded by a zone that runs its own hooks.
        """
        self.outbox.publish(event)
        if caller.zone_id >= 0 and self.services.membership.epoch:
            return  # The zone that has forwarded the call runs its own hooks.
        if event.name in self.outbox.triggers:
            method = Method.internal(audit.REPORT, partial(self.outbox.add, event=event))
            with suppress(Failure, ProposalError):  # the call's own answer must still be sent
                await self.carry_out(method, [], caller, lambda: caller)

    async def _queue(
        self,
        method: Method,
        arguments: list[Any],
        caller: Caller,
        authenticate: Callable[[], Caller],
        *,
        request: Request | None,
        once: Once | None,
    ) -> _Queued:
        """Repeat the decision until it has nothing to wait for, then propose its change.

        Templates in ``arguments`` are replaced by their parsed form. The session is authenticated
        again after each wait.

        Returns:
            The call's answer, and the futures on which to wait for the change, if there is one.

        Raises:
            Failure, TemplateError, ProposalError: the call was refused, and nothing was proposed.
        """
        self._refuse_if_stalled(method, caller)
        replies: dict[str, Result] = {}
        hold = Hold(self._pending, self._write_budget, self._throttle, caller)
        with LongWork(self.services, caller.uid) as long_work, hold:
            if hold.is_throttled and (size := characters(arguments)) > BULK:
                await hold.admit(size)
                caller = authenticate()
            for position in templates.parse_short(method, arguments):
                arguments[position] = await templates.parse_long(arguments[position])
                caller = authenticate()
            for _ in range(ROUNDS_MAX):
                has_queues = self._pending.has_queues
                hot_row = self._hot_row(method, arguments, caller, hold) if has_queues else None
                decision = hot_row or self._decide(
                    method,
                    arguments,
                    caller,
                    hold,
                    replies,
                    request=request,
                    long_work=long_work,
                    once=once,
                )
                if isinstance(decision, Key):
                    self._pending.note_conflict(
                        _conflict_group(method, arguments, caller), decision
                    )
                    await hold.wait_for(decision)
                elif isinstance(decision, NeedsHostQuery):
                    hold.release()
                    replies[decision.key] = await self.ask(
                        decision.target, decision.query, caller.uid
                    )
                elif isinstance(decision, Unfinished):
                    hold.release()
                    await long_work.resume(decision)
                elif isinstance(decision, Bulky):
                    await pause()  # The decision may have been long, and is repeated now.
                    await hold.admit(decision.size)
                elif not hold.try_room(size := decision.size):
                    del decision  # free its memory during the wait
                    await hold.make_room(size)
                else:
                    break
                caller = authenticate()
            else:
                raise Busy("what this call is about changes all the time, try again")
            change = self._propose(decision)
            call = decision.call
            if change is not None:
                hold.keep_room(change[0])
        refusal = call.audit_event.error if call.audit_event else ""
        return _Queued(
            change,
            decision.answer,
            call.warnings,
            call.effect,
            decision.event,
            decision.unstored,
            refusal,
        )

    def _refuse_if_stalled(self, method: Method, caller: Caller) -> None:
        """Raise a transient ``Failure`` for a client's call that cannot be stored now.

        Calls would pile up behind disks that hang, and be lost in a database file that is gone.
        A leadership transfer is still allowed.
        """
        is_client = caller is not SERVER and method.name != "one.zone.transferleader"
        if is_client and self.loses_writes():
            raise transient("Nothing was changed: the database file is gone, see 'onezone check'")
        if is_client and self.services.database.is_stalled():
            raise transient(
                "Cannot process request, the servers' disks do not answer: see 'onezone check'"
            )

    def _hot_row(
        self, method: Method, arguments: list[Any], caller: Caller, hold: Hold
    ) -> Key | None:
        """Return the row for which similar calls are queued, or None to decide immediately.

        Joining that queue first saves a decision that would probably conflict. The result is None
        for the server's own calls, and for a call that has already waited for a row.
        """
        if hold.ticket != NO_TICKET or caller is SERVER:
            return None
        return self._pending.likely_conflict(_conflict_group(method, arguments, caller))

    def _decide(  # noqa: PLR0912 - the order of its steps is the point
        self,
        method: Method,
        arguments: list[Any],
        caller: Caller,
        hold: Hold,
        replies: dict[str, Result],
        *,
        request: Request | None,
        long_work: LongWork,
        once: Once | None,
    ) -> Decision | Key | NeedsHostQuery | Bulky | Unfinished:
        """Run the handler once, and return its decision, or the reason to wait and retry.

        The change is extended by its federation log record, hook jobs, receipt and audit record.
        ``replies`` has the answers that hosts have given to this call so far.

        Returns:
            A ``Decision``, or what to wait for: a row (``Key``), a host's answer
            (``NeedsHostQuery``), the throttle for large writes (``Bulky``), or long work
            (``Unfinished``).

        Raises:
            Failure, TemplateError, ProposalError: the handler has refused the call.
            NotLeader: this server no longer leads.
        """
        services = self.services
        database = self.services.database
        term = database.term
        if not database.leads() or (once and once.term not in (0, term)):
            raise NotLeader("leadership was lost while the call waited")
        zone = services.zone.value
        own = zone.membership
        if (level_change := database.level_change()) is not None:
            _ = self._pending.touch([zone.row], level_change)
            return zone.row
        if (current := (database.reign, zone.level, own.epoch)) != self._ids_valid_in:
            # Earlier ids are applied or lost by now. A new level or epoch moves the counters.
            self._ids_valid_in = current
            self._ids = {}
        facts = TrackedReader(
            services, self._ids, self._pending, hold, replies=replies, zone_id=own.zone_id
        )
        call = long_work.attempt(method.name, caller, facts, zone)
        try:
            facts.depend_on((Key(_USERS, "oid", caller.uid), zone.row, _MEMBERSHIP, _PROTECTION))
            if once:
                once.check(call)
            check_zone(services, method, zone)
            result = method.handler(call, *arguments)
            templates.warn(call, arguments)
            check_orders(call, zone.phase)
            answer = services.encode(result)
            size = _checked_size(call, facts)
            event = request.succeeded(self.outbox.view(), result, call.changes) if request else None
            if own.epoch:
                size += _add_record(call, event if method.at_master else None)
            if not zone.is_read_only:  # A standby copies its primary's migrations and receipts.
                call.changes += digests.schedule_removal(call)
            if call.changes and self.outbox.triggers:
                size += self.outbox.add(call, event)
            unstored = services.audit.add(
                call, method, arguments, facts.peek, is_read_only=zone.is_read_only
            )
            if once and call.changes and not zone.is_read_only:
                once.record(call, result)
        except Contended as contended:
            return contended.key
        except NeedsHostQuery as needed:
            if zone.phase is activation.Phase.ACTIVE or needed.query["query"] in _HARMLESS:
                return without_frames(needed)
            raise activation.refusal(services.database.reader) from None
        except (Bulky, Unfinished) as reason:
            return without_frames(reason)
        if hold.is_throttled and size > BULK:
            return Bulky(size)
        return Decision(call, term, answer, size, event=event, unstored=unstored)

    def _propose(self, decision: Decision) -> _Change | None:
        """Propose a decision's change to Raft, and mark the rows that it writes as pending.

        The allocated IDs are remembered, and the change counts toward the throttle for large
        writes.

        Returns:
            None if the decision changes nothing. Otherwise two futures: the first has the change's
            outcome, and the second is done once its rows are no longer pending. Wait on the second,
            which can be cancelled safely.

        Raises:
            ProposalError: the change cannot be proposed now.
        """
        call = decision.call
        if not call.changes:
            return None
        # A standby copies encrypted credentials in its replay, and in a promotion without the key.
        is_replayed = (
            call.replicates
            and self.services.is_read_only
            and (call.method == apply_archived.__name__ or self.services.observed.lacks_key())
        )
        change = self.services.database.propose(
            Change(call.changes, is_replayed), term=decision.term, configuration=call.configuration
        )
        self._ids |= call.ids
        self._throttle.record(call.caller, decision.size)
        # Not a set: waiters wake in this order, which must be deterministic.
        touched = dict.fromkeys(chain.from_iterable(map(rows.written, call.changes)))
        ended = self._pending.touch(touched, change)
        if call.membership is not membership.ALONE or call.replicates:
            if any(key in touched for key in _OF_FEDERATION):
                change.add_done_callback(lambda _: self.federation_changed())
        return change, ended


def _checked_size(call: Call, facts: TrackedReader) -> int:
    """Return the size of the call's change in characters. Raise ``Failure`` if it is too large.

    Rows that a slave zone copies are exempt, because they have passed the master's limits.
    """
    size = 0
    for statement in call.changes:
        size += characters(statement.parameters)
    may_be_too_large = size > CHANGE_MAX and not call.replicates
    if may_be_too_large and size > (limit := change_limit(facts.sizes(), call.changes)):
        raise internal_error(
            f"Nothing was changed: a change has {limit >> 20} MiB at most. Replace the"
            " object's template with a shorter one"
        )
    return size


def _add_record(call: Call, event: CallEvent | None) -> int:
    """Append the federation log's record to ``call.changes``, if the change needs one.

    The record passes changes of shared rows, and the call's ``event``, to the other zones. Return
    the number of characters added.
    """
    # No hook can take a longer event as its argument, and a cut one is still too long.
    added = shared.record(call, event.info[:ARGUMENTS_MAX] if event else "")
    call.changes += tuple(added)
    return sum(characters(statement.parameters) for statement in added)


def check_zone(services: TransactionServices, method: Method, zone: ZoneState) -> None:
    """Raise ``Failure`` if the zone is closed, disabled or read-only, and that forbids a method."""
    if zone.is_closed and not (zone.is_read_only or method.name in gate.DECISIONS):
        services.check_open(method.name)
    if zone.is_disabled and not method.when_disabled:
        raise zone_disabled()
    if zone.is_read_only and method.name not in standby.ALLOWED:
        raise activation.refusal(services.database.reader)


def check_orders(call: Call, phase: activation.Phase) -> None:
    """Raise ``Failure`` if a user's change writes orders for hosts while the zone is not active."""
    is_early = phase is not activation.Phase.ACTIVE and call.caller is not SERVER
    if is_early and any(Key(orders.TABLE) in rows.written(statement) for statement in call.changes):
        raise activation.refusal(call.reader)


def _conflict_group(method: Method, arguments: list[Any], caller: Caller) -> Hashable:
    """Return a key shared by calls that probably need the same rows.

    It consists of the method, the user and the integer arguments, which include object IDs.
    """
    return method.name, caller.uid, *[each for each in arguments if isinstance(each, int)]
