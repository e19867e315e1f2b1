"""Schedules calls fairly on the event loop, so that heavy callers delay neither Raft nor others.

A server has one event loop, so any computation blocks everything else, including heartbeats. A turn
is the work that a call does between two awaits. Calls get ``ROUND_SECONDS`` in each iteration of
the loop; the rest wait, and the caller with the least recent usage goes first. Work that takes more
than a few milliseconds must call ``pause``.

Priority alone is not enough for a write, which needs a dozen iterations for peers and disk, and
would wait for a heavy turn in each. So while a light ("modest") user is active, heavy ("greedy")
callers get only a share of the loop. FQ-CoDel favours sparse flows for the same reason. Each
caller's recent usage is kept in an ``Account``. A *scheduling round* is one iteration of the loop,
and a *rest* is a period in which greedy callers get no turn.

None of this slows down a user who is the only caller.
"""

import asyncio
import heapq
import math
import types
from collections.abc import Callable, Coroutine, Generator, Hashable
from dataclasses import dataclass
from typing import Any

from msgspec import Struct

from oned.transactions.keyed_semaphores import KeyedSemaphores

ROUND_SECONDS = 0.003
"""Time that calls may use before the loop serves timers, peers and the disk again."""

BATCH_SECONDS = 0.02
"""Replaces ``ROUND_SECONDS`` while no modest user calls, so that more writes share an fsync."""

HALF_LIFE_SECONDS = 2.0
"""Half-life of a caller's recorded usage."""

CALLERS_MAX = 4096
"""Maximum number of accounts. Those with the least usage are evicted first."""

BACKLOG = 3
LONG_CALL_SECONDS = 0.025
"""A caller is greedy if this many turns wait, or if one call has computed this long."""

GREEDY_SECONDS = 2.0
"""How long a caller stays marked as greedy, so that the mark covers its next burst."""

GREEDY_SHARE = 1 / 6
FAVOUR_SECONDS = 0.1
"""Greedy callers' total share of the loop, and how long it applies after a modest user's turn."""

ANONYMOUS_WEIGHT = 4
"""Factor on the cost of unauthenticated turns. Most of what a flood costs is outside of turns:
accepting, parsing HTTP, and discarding the rest of each rejected request."""

LONG_CALLS_EACH = 4
"""Calls of one user that do sliced work at a time. Each keeps its results in memory."""

_SHORTEST = 0.00005
"""Minimum estimated duration of a turn."""


@dataclass(slots=True, eq=False)
class Account:
    """One caller's recent use of the loop, in seconds."""

    used: float = 0.0
    at: float = 0.0
    turn: float = 0.0
    """Moving average of the duration of its turns."""
    waiting: int = 0
    greedy_until: float = -math.inf

    def is_greedy(self, now: float) -> bool:
        """Return True if the caller's average turn is long, or it was recently marked greedy."""
        return self.turn > ROUND_SECONDS or now < self.greedy_until

    def used_at(self, now: float) -> float:
        """Return the caller's usage in seconds, decayed up to the time ``now``."""
        return self.used * math.exp2((self.at - now) / HALF_LIFE_SECONDS)

    def add(self, seconds: float, now: float, weight: int = 1) -> None:
        """Add a turn's duration, times ``weight``, to the usage, and update the average turn."""
        if now - self.at > BATCH_SECONDS:  # Usage decays in steps, which changes it by under 1 %.
            self.used = self.used_at(now)
            self.at = now
        self.used += weight * seconds
        self.turn += (seconds - self.turn) / 4


class Work(Struct):
    """A call in progress: the account to charge, its own usage, and the client's address.

    Attributes:
        payer: who is charged for the memory of a long request.
    """

    account: Account
    seconds: float = 0.0
    address: str = ""
    is_authenticated: bool = False
    payer: Hashable = None


type _Waiting = tuple[float, int, asyncio.Future[None], Account]
"""Rank, arrival number, the future that wakes the call, and its account."""


class _Queue:
    """Calls that wait for a turn.

    Attributes:
        left: seconds that the most recently woken calls may still use.
    """

    def __init__(self) -> None:
        self.waiting: list[_Waiting] = []
        self.left = 0.0

    def wake(self, seconds: float) -> float:
        """Wake as many calls as are expected to fit into ``seconds``; return the time left."""
        self.left = seconds
        while self.waiting and seconds > 0:
            _, _, turn, account = heapq.heappop(self.waiting)
            account.waiting -= 1
            if not turn.done():
                turn.set_result(None)
                seconds -= max(account.turn, _SHORTEST)
        return seconds


class Turns:
    """The scheduler of turns. A server has one for all its clients.

    Attributes:
        exclusive: held by the call whose exclusive work is running, or is about to be used.
        favour_until: the time until which a modest user counts as active.
    """

    def __init__(self, clock: Callable[[], float], clients: Turns | None = None) -> None:
        """Create a scheduler.

        A scheduler for background work gets the clients' scheduler as ``clients``, so that it
        favours the modest users there.
        """
        self._clients = clients or self
        self.exclusive = asyncio.Lock()
        self._long_call_slots = KeyedSemaphores(LONG_CALLS_EACH)
        self._clock = clock
        self._accounts: dict[Hashable, Account] = {}
        self._modest = _Queue()
        self._greedy = _Queue()
        self.favour_until = self._rest_until = -math.inf
        self._rest: asyncio.TimerHandle | None = None
        self._last_account: Account | None = None
        self._shared_until = -math.inf
        self._number = 0
        self._spent = 0.0
        self._round_ends = False

    def account(self, caller: Hashable) -> Account:
        """Return a caller's account, and create it if necessary.

        ``caller`` is an address before authentication, and a user afterwards.

        If there are too many accounts, the least used half is dropped first.
        """
        account = self._accounts.get(caller)
        if account is None:
            if len(self._accounts) >= CALLERS_MAX:
                self._evict_idle_accounts()
            account = self._accounts[caller] = Account(at=self._clock())
        return account

    def places(self, uid: int) -> asyncio.Semaphore:
        """Return the semaphore that limits a user to ``LONG_CALLS_EACH`` concurrent long calls."""
        return self._long_call_slots[uid]

    def _evict_idle_accounts(self) -> None:
        """Drop the half of the accounts with the least recent usage."""
        now = self._clock()
        by_use = sorted(self._accounts.items(), key=lambda item: item[1].used_at(now))
        self._accounts = dict(by_use[len(by_use) // 2 :])

    @types.coroutine
    def run[T](self, work: Work, call: Coroutine[Any, Any, T]) -> Generator[Any, Any, T]:
        """Run the coroutine ``call`` under this scheduler, and return its result.

        Each turn waits until the caller is due. Its duration is added to ``work``, the call's usage
        record, and to the caller's account.
        """
        error: BaseException | None = None
        while True:
            account = work.account
            started = self._clock()
            queue = None
            if self._must_wait(account, started):
                try:
                    queue = yield from self._wait(account, started)
                except BaseException as cancelled:  # noqa: BLE001  # passed on to the call
                    error = cancelled
                started = self._clock()
            try:
                awaited = call.send(None) if error is None else call.throw(error)
            except StopIteration as stop:
                result: T = stop.value
                return result
            finally:
                seconds = self._charge(work, account, started)
                if queue is not None:
                    queue.left -= seconds
            error = None
            try:
                yield awaited
            except GeneratorExit:  # The event loop was closed.
                call.close()
                raise
            except BaseException as raised:  # noqa: BLE001  # passed on to the call
                error = raised

    async def until_due(self, caller: Hashable) -> None:
        """Wait until ``caller`` may have a turn, for work outside ``run``. Nothing is charged."""
        account = self.account(caller)
        now = self._clock()
        if self._must_wait(account, now):
            await self._wait(account, now)

    def _must_wait(self, account: Account, now: float) -> bool:
        """Return True if the caller must queue for its next turn, instead of running now."""
        limit = ROUND_SECONDS if now < self._shared_until else BATCH_SECONDS
        if self._modest.waiting or self._spent >= limit:
            return True
        return (bool(self._greedy.waiting) or now < self._rest_until) and account.is_greedy(now)

    def _charge(self, work: Work, account: Account, started: float) -> float:
        """Record the turn that began at ``started``, and return its duration in seconds.

        The turn is charged to ``account``, and also to ``work.account`` if a login has changed that
        during the turn. This updates who is greedy and how long they rest, and schedules the next
        round.
        """
        now = self._clock()
        seconds = now - started
        work.seconds += seconds
        weight = 1 if work.is_authenticated else ANONYMOUS_WEIGHT
        account.add(seconds, now, weight)
        if work.account is not account:
            work.account.add(seconds, now)
        if work.seconds > LONG_CALL_SECONDS:
            work.account.greedy_until = now + GREEDY_SECONDS
        if work.account is not self._last_account or not work.is_authenticated:
            self._last_account = work.account
            self._shared_until = now + FAVOUR_SECONDS
        if not work.account.is_greedy(now):
            if work.is_authenticated:
                self.favour_until = now + FAVOUR_SECONDS
        elif started < self._shared_until:
            rested = max(self._rest_until, started) + weight * seconds / GREEDY_SHARE
            self._rest_until = min(rested, self.favour_until)
        self._spent += seconds
        if not self._round_ends:
            self._end_round()
        return seconds

    def _end_round(self) -> None:
        """Schedule ``_next_round`` for the loop's next iteration, unless that is already done."""
        if not self._round_ends:
            self._round_ends = True
            asyncio.get_running_loop().call_soon(self._next_round)

    @types.coroutine
    def _wait(self, account: Account, now: float) -> Generator[Any, Any, _Queue]:
        """Wait in the modest or the greedy queue until the caller gets a turn. Return that queue.

        The turn's duration must then be subtracted from the queue's remaining time. A caller with
        ``BACKLOG`` waiting turns is marked greedy.
        """
        self._number = number = self._number + 1
        if account.waiting + 1 >= BACKLOG:
            account.greedy_until = now + GREEDY_SECONDS
        # All usage decays at the same rate, so ranks stay valid while calls wait.
        rank = math.log2(max(account.used_at(now), _SHORTEST)) + now / HALF_LIFE_SECONDS
        queue = self._greedy if account.is_greedy(now) else self._modest
        while True:
            turn: asyncio.Future[None] = asyncio.Future()
            account.waiting += 1
            heapq.heappush(queue.waiting, (rank, number, turn, account))
            self._end_round()
            yield from turn
            # If turns took longer than estimated, too many calls were woken: queue again.
            if queue.left > 0:
                return queue

    def _next_round(self) -> None:
        """Start a new round: wake waiting modest calls, and then greedy ones.

        During a rest, a timer is set to wake the greedy calls instead. This runs at most once per
        loop iteration, after the turns granted before.
        """
        self._round_ends = False
        self._spent = 0.0
        left = self._modest.wake(ROUND_SECONDS)
        if self._modest.waiting:
            self._end_round()
        if not self._greedy.waiting or self._rest is not None:
            return
        now = self._clock()
        if (rest := self._rest_until - now) > 0:
            self._rest = asyncio.get_running_loop().call_later(rest, self._end_rest)
            return
        if now >= min(self._clients.favour_until, self._shared_until):
            left += BATCH_SECONDS - ROUND_SECONDS
        self._greedy.wake(max(left, _SHORTEST))  # at least one: nobody starves
        self._end_round()

    def _end_rest(self) -> None:
        """End the greedy callers' rest, and wake as many of their calls as fit into one round."""
        self._rest = None
        self._rest_until = -math.inf
        self._greedy.wake(ROUND_SECONDS)  # now, before another turn starts the next rest
        self._end_round()


async def pause() -> None:
    """Yield to the event loop during long work."""
    await asyncio.sleep(0)
