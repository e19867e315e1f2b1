"""Runs the long computations of calls in short slices, so that the event loop stays responsive.

A handler cannot await. If its work needs more than one slice, it ends with ``Unfinished``. The
server then finishes the work with pauses, and runs the handler again, which finds the cached
result. See ``oned.model.calls.slices``. Slow password hashes are obtained in the same way, but are
computed in a thread.

*Exclusive* work takes a server-wide lock when it pauses, so that only one call at a time runs such
work.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Iterator, Sequence
from typing import Any, Self, cast

from oned.model.access.callers import Caller
from oned.model.accounts.passwords import HashInput
from oned.model.calls.call import Call, Facts
from oned.model.calls.failures import Failure, transient
from oned.model.calls.slices import Paced, Steps, Unfinished
from oned.transactions import hashing
from oned.transactions.fair_scheduling import pause
from oned.transactions.readers import Current
from oned.transactions.services import TransactionServices, ZoneState


class _NeedsLock(Unfinished):
    """Exclusive work has to start again once its call has the lock."""


class _NeedsHashes(Unfinished):
    """A handler needs the slow password hashes of ``inputs``."""

    def __init__(self, inputs: Sequence[HashInput]) -> None:
        super().__init__(iter(()))
        self.inputs = inputs


class LongWork:
    """Context manager for the long work of one call, over all attempts of its decision."""

    _slot: asyncio.Semaphore | None = None
    _has_lock = _has_ended = False
    _digits = ""

    def __init__(self, services: TransactionServices, uid: int) -> None:
        self._services = services
        self._turns = services.turns
        self._uid = uid
        self._results: dict[Hashable, Any] = {}

    def attempt(self, method: str, caller: Caller, facts: Facts, zone: ZoneState) -> Call:
        """Create the ``Call`` for the handler's next run, with access to the cached results."""
        call = self._services.call(method, caller, facts, zone, self._fresh)
        call.long_work = self
        return call

    def _fresh(self) -> str:
        """Return the random hexadecimal digits from which the handler can make a secret.

        They are generated at the first use. All runs of the handler get the same digits, so that
        cache keys which contain them still match.
        """
        self._digits = self._digits or self._services.sources.token(32)
        return self._digits

    def result[T](
        self, call: Call, key: Hashable, work: Callable[[Call], Steps[T]], *, is_exclusive: bool
    ) -> T:
        """Return the result cached under ``key``, or else run ``work`` for up to one slice.

        This implements ``Call.sliced``.

        Raises:
            Unfinished: the work needs more time, or the exclusive lock. Pass this to ``resume``.
            Failure: the work has failed.
        """
        # Another leader may have decided such calls in between.
        key = (key, self._services.database.reign) if is_exclusive else key
        is_unlocked = is_exclusive and not self._has_lock
        if is_unlocked and self._turns.exclusive.locked():
            raise _NeedsLock(iter(()))
        if key not in self._results:
            work_call = call.again()
            work_call.reader = Current(self._services)
            work_call.long_work = None
            rest = self._run(key, work(work_call))
            for _ in rest:
                raise _NeedsLock(iter(())) if is_unlocked else Unfinished(rest)
            outcome = self._results.pop(key)  # Short work is not cached: each attempt repeats it.
        else:  # A list that is being sent needs each result once.
            outcome = self._results.pop(key) if self._has_ended else self._results[key]
        if isinstance(outcome, Failure):
            raise outcome
        return cast("T", outcome)

    def slow_hashes(self, inputs: Sequence[HashInput]) -> list[str]:
        """Return the cached hashes of ``inputs``. This implements ``Call.slow_hashes``.

        Raises:
            Unfinished: some have yet to be computed. Pass this to ``resume``.
        """
        if missing := [hash_input for hash_input in inputs if hash_input not in self._results]:
            raise _NeedsHashes(missing)
        return [self._results[hash_input] for hash_input in inputs]

    async def _compute_hashes(self, inputs: Sequence[HashInput]) -> None:
        """Compute and cache the hashes one by one. Raise ``Failure`` if the queue is full."""
        for hash_input in inputs:
            job = hashing.Job(f"user {self._uid}", hash_input)
            if (slow_hash := await self._services.hasher.submit(job)) is None:
                raise transient(hashing.BUSY)
            self._results[hash_input] = slow_hash

    def _run(self, key: Hashable, steps: Steps[Any]) -> Iterator[None]:
        """Run ``steps``, yield after each slice, and cache the result or failure under ``key``."""
        try:
            yield from (paced := Paced(steps))
            self._results[key] = paced.result
        except Failure as failure:
            self._results[key] = failure

    async def resume(self, unfinished: Unfinished) -> None:
        """Finish the work in ``unfinished`` with pauses, so that the handler can run again.

        This first waits for one of the user's slots for long calls. If exclusive work was stopped
        because it lacked the lock, the lock is acquired instead, and the next run restarts the
        work. Slot and lock are held until the ``with`` block ends. Password hashes need neither.
        """
        if isinstance(unfinished, _NeedsHashes):
            await self._compute_hashes(unfinished.inputs)
            return
        if self._slot is None:
            await (slot := self._turns.places(self._uid)).acquire()
            self._slot = slot
        if isinstance(unfinished, _NeedsLock):
            self._has_lock = await self._turns.exclusive.acquire()
        await pause()
        for _ in unfinished.rest:
            await pause()
        await pause()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Drop the cached results, and release the exclusive lock and the user's slot."""
        self._results.clear()
        self._has_ended = True
        if self._has_lock:
            self._turns.exclusive.release()
        if self._slot:
            self._slot.release()


async def read[T](
    services: TransactionServices,
    method: str,
    caller: Caller,
    attempt: Callable[[Call], Awaitable[T]],
) -> T:
    """Return the result of ``attempt`` for a read-only call on the current tables.

    Whenever it raises ``Unfinished``, its work is finished with pauses, and it is called again.
    """
    with LongWork(services, caller.uid) as long_work:
        while True:
            call = long_work.attempt(method, caller, Current(services), services.zone.value)
            try:
                return await attempt(call)
            except Unfinished as unfinished:
                await long_work.resume(unfinished)


async def finish[T](steps: Steps[T]) -> T:
    """Run ``steps`` to the end, pausing after each slice, and return their result."""
    for _ in (paced := Paced(steps)):
        await pause()
    return paced.result
