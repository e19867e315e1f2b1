"""Runs each write with an idempotency key at most once, and has old receipts dropped.

``oned.resources.accounts.receipts`` defines the receipts.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any

from oned.base.errors import NotLeader
from oned.model.access.callers import SERVER, Caller
from oned.model.calls.failures import Failure, FailureKind
from oned.model.calls.registry import Method
from oned.model.calls.values import with_warnings
from oned.resources.accounts import receipts
from oned.resources.accounts.receipts import AlreadyDone, Once
from oned.transactions.fair_scheduling import pause
from oned.transactions.readers import Current
from oned.transactions.services import TransactionServices

ADDED_MAX = 1000
"""A user's receipts are looked at after so many keyed calls."""

AGE_SECONDS = 3600
"""The interval at which those of all users are looked at."""

type Recall = Callable[[Method, list[Any], Once, int], Awaitable[bytes | None]]


class KeyedCalls:
    """Answers repetitions from their receipts, and keeps the receipts within their limits.

    ``carry_out`` and ``decide`` are those of ``Changes``.

    Attributes:
        recall: does what ``after_logout`` does at the federation's master, if this zone is a slave.
    """

    def __init__(
        self,
        services: TransactionServices,
        carry_out: Callable[..., Awaitable[bytes]],
        decide: Callable[..., Awaitable[None]],
    ) -> None:
        self.recall: Recall | None = None
        self._services = services
        self._carry_out = carry_out
        self._decide = decide
        self._running: dict[tuple[int, str], asyncio.Event | None] = {}
        self._added = Counter[int]()
        self._next = 0.0

    async def carry_out(
        self,
        method: Method,
        arguments: list[Any],
        caller: Caller,
        authenticate: Callable[[], Caller],
        once: Once,
    ) -> bytes:
        """Do what ``Changes.carry_out`` does, or return the answer of a call with the same key.

        If that call is still in progress, this one waits for it. A refusal needs a confirmed
        leader, because a deposed one may lack the receipt.
        """
        database = self._services.database
        self._added[caller.uid] += 1
        running = self._running  # A key gets an event only when a second call waits for it.
        slot = caller.uid, once.slot
        while slot in running:
            ended = running[slot] = running[slot] or asyncio.Event()
            await ended.wait()
        running[slot] = None
        term = database.term
        try:
            return await self._carry_out(method, arguments, caller, authenticate, once)
        except AlreadyDone as done:
            return self._encode(done)
        except Failure as failure:
            if failure.kind is FailureKind.REFUSED and not database.leads(is_confirmed=True):
                await database.read_barrier()
                if database.term != term:
                    raise NotLeader("leadership was lost before the refusal") from None
            raise
        finally:
            if awaited := running.pop(slot):
                awaited.set()

    def after_logout(self, once: Once, uid: int) -> bytes | None:
        """Return the first answer to a user's call whose session is invalid now, or None."""
        call = self._services.call("after_logout", SERVER, Current(self._services))
        done = once.after_logout(call, uid)
        return None if done is None else self._encode(done)

    def _encode(self, done: AlreadyDone) -> bytes:
        """Encode the answer that a receipt holds."""
        response = self._services.encode(done.answer)
        return with_warnings(response, done.warnings) if done.warnings else response

    async def trim(self) -> None:
        """On the leader, drop the receipts of the users who are due."""
        services = self._services
        database = services.database
        if not database.leads() or services.zone.value.level < receipts.RECEIPTS.level:
            return
        if services.zone_disabled or services.is_read_only:
            return
        for uid in [uid for uid, count in self._added.items() if count >= ADDED_MAX]:
            await self._trim(uid)
        if (now := services.sources.now()) >= self._next:
            user = receipts.next_user(database.reader, -1)
            while user is not None:
                await self._trim(user)
                user = receipts.next_user(database.reader, user)
            self._next = now + AGE_SECONDS

    async def _trim(self, uid: int) -> None:
        await self._decide(receipts.trim, uid)
        del self._added[uid]
        await pause()
