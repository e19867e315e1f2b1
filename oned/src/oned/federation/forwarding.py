"""Forwards a slave zone's writes of shared rows, such as users, to the federation's master.

The client gets its answer once the change has been replicated back. A call has an idempotency key,
and is sent again while the master elects a leader. If the master cannot take a call that only
revokes access, this zone stores it as a denial, which takes effect here and is delivered later.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any, override

from oned.base.errors import NotLeader, OutcomeUnknown, ProposalError
from oned.federation.denials import Denials
from oned.federation.master import Master
from oned.federation.peers import Peers
from oned.federation.slave import Slave
from oned.model import activation
from oned.model.access.callers import Caller
from oned.model.calls.call import Call
from oned.model.calls.failures import (
    UNAUTHENTICATED,
    Code,
    Failure,
    FailureKind,
    Leaderless,
    lost,
    transient,
    zone_disabled,
)
from oned.model.calls.reason_codes import ReasonCode
from oned.model.calls.registry import Method
from oned.model.calls.replies import received
from oned.model.calls.values import Warned, with_warnings
from oned.model.federation import log, membership
from oned.model.federation.membership import Epoch
from oned.model.federation.messages import (
    Done,
    Failed,
    Forward,
    LinkError,
    OtherEpoch,
    Recall,
    Reply,
)
from oned.resources.accounts import receipts, revocations
from oned.resources.federation import denials, secrets, status
from oned.transactions.holding import HeldCall, Holder
from oned.transactions.keyed_semaphores import KeyedSemaphores

CONTACT_SECONDS = 1.0
"""How long a call waits for the slave to reach the master and catch up."""

ANSWER_SECONDS = 6.0
"""How long a call waits for the master's answer."""
COPY_SECONDS = 2.0
"""How long a call then waits for the master's change to be replicated here."""

CALLS_MAX = 64
"""The most calls that are forwarded concurrently."""
CALLS_EACH = 16
"""The same limit for one user who is not an administrator."""

ELECTION_SECONDS = 3.0
"""How long after its last contact the master is expected back. Later calls fail at once."""

REPEAT_SECONDS = 8.0
"""How long after its start a call that may have run is given up. A follower waits for 10."""

_ATTEMPTS = 3
_RECALLS_MAX = 8
_LAST_CHANCE_SECONDS = 1.0
_AGAIN_SECONDS = 0.1
_LATE = "The master zone has made the change, but this zone does not show it yet."
_MISSING = (Code.NO_EXISTS, Code.RPC_API)
_HOLD_SECONDS_MAX = 5.0


class _Unreachable(Failure):
    """The call has not reached the master."""


class _Sending(HeldCall):
    """A call on its way to the master.

    Attributes:
        session: see ``Forward``.
        epoch: that of the latest attempt.
        unknown: the failure of the latest lost attempt.
        refusal: the latest failure with which the master has answered.
    """

    key: str
    session: str
    started: float
    epoch: Epoch | None = None
    unknown: Failure | None = None
    refusal: Failure | None = None

    def go_to(self, epoch: Epoch | None) -> None:
        """Note the next attempt's epoch, or None for this zone. Refuse if it could run twice.

        Only the master of a lost attempt would have its receipt.
        """
        if self.lost and epoch != self.epoch:
            raise Failure(Code.INTERNAL, "The master has changed")
        self.epoch = epoch


class _MasterDisabled(Failure):
    """The master zone is disabled.

    The text differs from the one by which clients recognize that their own zone is disabled.
    """

    def __init__(self, epoch: Epoch) -> None:
        zone = epoch.master.zone_id
        super().__init__(
            Code.INTERNAL,
            f"Nothing was changed: the master of the federation, zone {zone}, is disabled, and this"
            f" call needs it. Run 'onezone enable {zone}' there",
            reason=f"The master of the federation, zone {zone}, is disabled, and takes no changes",
        )


class _Holding(Holder[_Sending]):
    """Repeats a call while the master may be electing a leader."""

    INTERRUPTIONS = (Failure,)

    def __init__(self, slave: Slave, now: Callable[[], float]) -> None:
        self._slave = slave
        self._now = now

    @override
    def _judge(self, call: _Sending, reason: Exception) -> Failure:
        assert isinstance(reason, Failure)
        if reason.kind is FailureKind.UNKNOWN:
            call.unknown = reason
        elif reason.kind is FailureKind.REFUSED or not (call.lost or type(reason) is _Unreachable):
            raise reason
        return reason

    @override
    def _is_repeatable(self, call: _Sending) -> bool:
        return _has_receipts(call.epoch)

    @override
    def _deadline(self, call: _Sending) -> float:
        if call.lost:
            return call.started + REPEAT_SECONDS
        since = self._slave.failed_since if self._slave.error else self._now()
        return call.deadline or since + ELECTION_SECONDS

    @override
    async def _wait(self, call: _Sending) -> bool:
        if self._now() + _AGAIN_SECONDS >= call.deadline:
            return False
        await asyncio.sleep(_AGAIN_SECONDS)
        return True


class Forwarding:
    def __init__(self, peers: Peers, master: Master, slave: Slave) -> None:
        self._peers = peers
        self._services = peers.services
        self._master = master
        self._slave = slave
        self._denials = Denials(peers, slave)
        self._holding = _Holding(slave, peers.services.sources.now)
        self._places = asyncio.Semaphore(CALLS_MAX)
        self._recalls = asyncio.Semaphore(_RECALLS_MAX)
        self._by_user = KeyedSemaphores(CALLS_EACH)

    async def forward(
        self,
        method: Method,
        arguments: list[Any],
        authenticate: Callable[[], Caller],
        once: receipts.Once | None,
    ) -> bytes | None:
        """Have the master run a call, and return the response; None if it must run here.

        A call that only revokes access may be stored as a denial instead.

        Raises:
            Failure: the call failed. Its kind says whether it may have run.
            NotLeader: it was not sent.
        """
        services = self._services
        key = once.key if once else services.new_key()
        own = services.membership
        if once and own.is_slave and not _has_receipts(own.epoch):
            if authenticate().via != "console":
                text = f"An {receipts.HEADER} works once all zones of the federation know it"
                raise Failure(Code.ACTION, text, attribute=receipts.ATTRIBUTE)
        is_denial = denials.is_denial(method.name, arguments)
        forward = self._revoke if is_denial else self._hold
        sending = _Sending(key, once.session_digest() if once else "", services.sources.now())
        return await forward(method, arguments, authenticate, sending)

    async def recall(
        self, method: Method, arguments: list[Any], once: receipts.Once, uid: int
    ) -> bytes | None:
        """Return the master's first answer to a call whose session is invalid now, or None.

        Any server of a slave may ask. An unknown user takes as long, so that no name is revealed.

        Raises:
            Failure: a transient one, if the master cannot tell whether the call has run.
        """
        own = self._services.membership
        epoch = own.epoch
        if not (epoch and own.is_slave and _has_receipts(epoch) and self._is_active()):
            return None
        request = Recall(
            epoch=epoch,
            method=method.name,
            arguments=tuple(arguments),
            uid=uid,
            key=once.key,
            session=once.session_digest(),
        )
        with suppress(TimeoutError, LinkError, Failure, ProposalError):
            async with asyncio.timeout(ELECTION_SECONDS), self._recalls:
                reply = await self._peers.call(epoch.master, request)
            if isinstance(reply, Done):
                return with_warnings(reply.response, reply.warnings)
            if isinstance(reply, Failed) and reply.code == Code.NO_EXISTS:
                return None
        raise transient(UNAUTHENTICATED, Code.AUTHENTICATION)

    async def _hold(
        self,
        method: Method,
        arguments: list[Any],
        authenticate: Callable[[], Caller],
        sending: _Sending,
    ) -> bytes | None:
        """Do what ``_forward`` does, and repeat it while the master may be electing a leader.

        A call that may have run is repeated only at the same master, which has its receipt.
        """
        caller = authenticate()

        async def attempt(call: _Sending) -> bytes | None:
            # A lost attempt may have ended the session. The master checks the user.
            check = (lambda: caller) if call.lost else authenticate
            return await self._forward(method, arguments, check, call)

        try:
            return await self._holding.run(sending, attempt)
        except NotLeader:
            if sending.unknown:  # With a key of its sender, the next leader can repeat it.
                raise Leaderless(sending.unknown) from None
            raise
        except Failure as failure:
            is_final = failure is sending.refusal and failure.kind is FailureKind.REFUSED
            if is_final and failure.code != Code.AUTHENTICATION:
                raise
            raise sending.unknown or failure from None

    async def _revoke(
        self,
        method: Method,
        arguments: list[Any],
        authenticate: Callable[[], Caller],
        sending: _Sending,
    ) -> bytes | None:
        """Forward a call that revokes access. Return the response, or None if it must run here.

        The call is stored as a denial, where possible, if the master is unavailable, disabled or
        recovering, or if its change is slow to arrive. Any other refusal is raised.
        """
        changes = self._peers.changes
        # With one stamp for both ways, the master recognizes a denial that it has carried out.
        stamp = changes.read(revocations.new_stamp)
        local = replace(method, handler=partial(method.handler, prepared=stamp), at_master=False)
        try:
            response = await self._forward(method, arguments, authenticate, sending, stamp)
        except Failure as failure:
            is_refused = failure.kind is FailureKind.REFUSED
            if (is_refused and not isinstance(failure, _MasterDisabled)) or not self._is_active():
                raise
            try:
                return await changes.carry_out(local, arguments, authenticate(), authenticate)
            except (Failure, ProposalError) as error:
                # The master may have made the change, or have a user or token that this zone lacks.
                is_missing = isinstance(error, Failure) and error.code in _MISSING
                if is_missing or failure.kind is FailureKind.UNKNOWN:
                    raise failure from None
                raise
        if response is None and not self._services.membership.writes_shared and self._is_active():
            return await changes.carry_out(local, arguments, authenticate(), authenticate)
        if isinstance(response, Warned) and _LATE in response.warnings and self._is_active():
            with suppress(Failure, ProposalError):
                unnamed = replace(local, name="deny")  # The master's record runs the hooks.
                await changes.carry_out(unnamed, arguments, authenticate(), authenticate)
                return bytes(memoryview(response))
        return response

    def _is_active(self) -> bool:
        """Return True if this zone is active."""
        return self._services.phase is activation.Phase.ACTIVE

    async def _forward(
        self,
        method: Method,
        arguments: list[Any],
        authenticate: Callable[[], Caller],
        sending: _Sending,
        stamp: str = "",
    ) -> bytes | None:
        """Send a call to the master and return its response, or None if this zone is no slave.

        It retries if the master has changed, and raises the master's ``Failure``. A revocation's
        unique ``stamp`` is sent in place of the result of ``method.prepare``.
        """
        for _ in range(_ATTEMPTS):
            await self._wait_for_handover()
            if not self._services.membership.is_slave:
                sending.go_to(None)
                return None
            async with self._place(authenticate()):
                sending.go_to(epoch := await self._contact(method))
                if epoch is None:
                    return None
                await self._deliver_denials(epoch, method, arguments)
                send = partial(self._send, epoch, method, arguments, sending=sending)
                try:
                    prepared = stamp or await self._prepare(method, arguments, authenticate)
                except Failure as refusal:
                    if refusal.kind is not FailureKind.REFUSED or not _has_receipts(epoch):
                        raise
                    # An earlier attempt may have passed this check, and run.
                    reply = await send(authenticate(), "", is_inquiry=True)
                    if isinstance(reply, Failed) and reply.code == Code.NO_EXISTS:
                        sending.refusal = refusal
                        raise
                else:
                    reply = await send(authenticate(), prepared)
            match reply:
                case Done():
                    return await self._answer(reply)
                case Failed() if reply.reason_code == ReasonCode.ZONE_DISABLED:
                    sending.refusal = _MasterDisabled(epoch)
                    raise sending.refusal
                case Failed():
                    failure = received(reply.code, reply.text, reply.kind, reply.attribute)
                    failure.object_id = reply.object_id
                    failure.reason = reply.reason or reply.text
                    sending.refusal = failure
                    raise failure
                case OtherEpoch(epoch=heard):
                    await self._peers.observe(heard)
                case _:
                    raise lost("the master's reply does not answer the call", writes=True)
        raise transient("Nothing was changed: the master's role is moving, try again")

    async def _wait_for_handover(self) -> None:
        """Wait up to ``_HOLD_SECONDS_MAX`` while this master recovers or transfers its role."""
        services = self._services
        now = self._services.sources.now
        deadline = now() + _HOLD_SECONDS_MAX
        if services.membership.recovery:  # It takes a moment, unless it needs an administrator.
            await self._peers.wait_until(
                lambda: not services.membership.recovery or self._master.surveyor.waiting,
                _HOLD_SECONDS_MAX,
            )
        while not services.membership.is_slave:
            if (seconds := min(self._master.held_until, deadline) - now()) <= 0:
                return
            await self._peers.wait_until(lambda: services.membership.is_slave, seconds)

    @asynccontextmanager
    async def _place(self, caller: Caller) -> AsyncIterator[None]:
        """Hold one of the limited slots for forwarded calls during the block.

        Raises a transient ``Failure`` if none is free within ``ANSWER_SECONDS``.
        """
        async with AsyncExitStack() as stack:
            try:
                async with asyncio.timeout(ANSWER_SECONDS):
                    if not caller.is_admin:
                        await stack.enter_async_context(self._by_user[caller.uid])
                    await stack.enter_async_context(self._places)
            except TimeoutError:
                raise transient(
                    "Nothing was changed: too many calls wait for the master zone, try again"
                ) from None
            yield

    async def _contact(self, method: Method) -> Epoch | None:
        """Wait until this slave has caught up, and return the epoch; None if it is no slave.

        Catching up first ensures that a revoked password or token is refused here.

        Raises:
            Failure: the zone is inactive or disabled, has not caught up in time, or its master
                needs an upgrade.
            NotLeader: this server no longer leads.
        """
        services = self._services
        slave = self._slave
        activation.require_active(services.database.reader)
        if services.zone_disabled and not method.when_disabled:
            raise zone_disabled()
        if not slave.is_in_step:
            failures = slave.failures
            slave.hurry()
            await self._peers.wait_until(
                lambda: (
                    slave.is_in_step
                    or slave.failures > failures
                    or not services.membership.is_slave
                ),
                CONTACT_SECONDS,
            )
        if not services.database.leads():
            raise NotLeader("leadership was lost while the call waited")
        epoch = services.membership.epoch
        if epoch is None or not services.membership.is_slave:
            return None
        if epoch.level < membership.FLOOR:  # Its master may not state what a failure means.
            reason = membership.describe_too_old(membership.members(services.database.reader))
            raise _unavailable(epoch, reason or "it has yet to raise the federation's level")
        if slave.is_in_step:
            return epoch
        is_copying = log.replica(services.database.reader).scan is not None
        reason = "this zone is copying its snapshot" if is_copying else "it has not answered"
        raise _unavailable(epoch, slave.error or reason)

    async def _deliver_denials(self, epoch: Epoch, method: Method, arguments: list[Any]) -> None:
        """Deliver a user's pending denials if this call would give that user access again.

        Otherwise a late denial would undo the call. Raises a transient ``Failure`` if they cannot
        be delivered.
        """
        uid = denials.overtaken_by(self._services.database.reader, method.name, arguments)
        try:
            if uid is not None:
                await self._denials.deliver(uid)
        except (LinkError, Failure, OutcomeUnknown) as error:
            raise _unavailable(epoch, str(error)) from None

    async def _prepare(
        self, method: Method, arguments: list[Any], authenticate: Callable[[], Caller]
    ) -> str:
        """Run ``method.prepare`` on this zone's objects, and return its result for the master.

        Returns "" if the method has no such step.
        """
        if (prepare := method.prepare) is None:
            return ""
        answers = []

        def handler(call: Call, *parsed: object) -> str:
            """Run the preparation, and append its result to ``answers``."""
            answers.append(str(prepare(call, *parsed)))
            return ""

        local = replace(Method.internal("prepare", handler), parameters=method.parameters)
        await self._peers.changes.carry_out(local, [*arguments], authenticate(), authenticate)
        return answers[-1]

    async def _send(
        self,
        epoch: Epoch,
        method: Method,
        arguments: list[Any],
        caller: Caller,
        prepared: str,
        *,
        sending: _Sending,
        is_inquiry: bool = False,
    ) -> Reply:
        """Send a call to the master once, with its secrets decrypted, and return the reply.

        Without a reply, it raises a ``Failure`` whose kind says whether the call may have run.
        """
        texts = [
            argument
            for argument, parameter in zip(arguments, method.parameters, strict=True)
            if parameter.is_template
        ]
        request = Forward(
            epoch=epoch,
            method=method.name,
            arguments=tuple(arguments),
            caller=caller,
            secrets=self._peers.changes.read(secrets.in_texts, texts),
            prepared=prepared,
            key=sending.key if _has_receipts(epoch) else "",
            session=sending.session if _has_receipts(epoch) else "",
            is_inquiry=is_inquiry,
        )
        left = sending.started + REPEAT_SECONDS - self._services.sources.now()
        seconds = min(ANSWER_SECONDS, max(round(left, 1), _LAST_CHANCE_SECONDS))
        try:
            return await self._peers.call(epoch.master, request, seconds)
        except LinkError as error:
            if error.may_have_run and not is_inquiry:
                raise lost(f"the master zone did not answer ({error})", writes=True) from None
            raise _unavailable(epoch, str(error)) from None
        except (Failure, ProposalError) as error:
            raise lost(f"the master's reply was not accepted ({error})", writes=True) from None

    async def _answer(self, done: Done) -> bytes:
        """Wait until the master's change is replicated here, and return the master's response.

        After ``COPY_SECONDS``, the response is returned with a warning.
        """
        database = self._services.database

        def is_shown() -> bool:
            """Return True if this zone has the master's change, and is not copying a snapshot.

            During a snapshot, the sequence number is ahead of the rows.
            """
            is_copying = log.replica(database.reader).scan is not None
            return not is_copying and status.sequence(database.reader) >= done.head

        if await self._peers.wait_until(is_shown, COPY_SECONDS):
            return with_warnings(done.response, done.warnings)
        return with_warnings(done.response, (*done.warnings, _LATE))


def _has_receipts(epoch: Epoch | None) -> bool:
    """Return True if the master of ``epoch`` stores a receipt for each call that has a key."""
    return epoch is not None and epoch.level >= membership.SAFE_DEFAULTS


def _unavailable(epoch: Epoch, reason: str) -> Failure:
    """Build the transient failure for a call that did not run for lack of the master."""
    return _Unreachable(
        Code.INTERNAL,
        f"Nothing was changed: this call needs the master of the federation, zone"
        f" {epoch.master.zone_id}, which is unavailable: {reason}",
        kind=FailureKind.TRANSIENT,
    )
