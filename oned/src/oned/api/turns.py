"""Shares the event loop among calls: neither Raft nor a modest caller waits for a greedy one.

Everything that a server does runs on one event loop: whoever computes keeps all others waiting,
heartbeats included. So calls compute in turns. A turn is what a call does between two awaits. In
one round of the loop calls get ``ROUND_SECONDS``; those that are left over wait, and the one whose
caller has used the least comes first. What takes longer than a few milliseconds must await in
between (``pause``), or be bounded so that it does not.
"""

from __future__ import annotations

import asyncio
import heapq
import math
import types
from collections.abc import Callable, Coroutine, Generator, Hashable
from dataclasses import dataclass, field
from typing import Any, TypeVar

T = TypeVar("T")

ROUND_SECONDS = 0.003
"""What calls may use before timers, peers and the disk have their say again."""

HALF_LIFE_SECONDS = 2.0
"""After this time half of what a caller has used is forgotten."""

CALLERS_MAX = 4096
"""Callers remembered at a time; those beyond are forgotten, the most modest first."""

_SHORTEST = 0.00005
"""What a turn counts for at least when turns are given out."""


@dataclass(slots=True, eq=False)
class Account:
    """What one caller has used of the loop lately, in seconds."""

    used: float = 0.0
    at: float = 0.0
    turn: float = 0.0
    """An average one of its turns."""

    def used_at(self, now: float) -> float:
        return float(self.used * 0.5 ** ((now - self.at) / HALF_LIFE_SECONDS))

    def add(self, seconds: float, now: float) -> None:
        self.used = self.used_at(now) + seconds
        self.at = now
        self.turn += (seconds - self.turn) / 4


@dataclass(slots=True)
class Work:
    """One call under way: who pays for it, what it has used itself, and where it comes from."""

    account: Account
    seconds: float = 0.0
    address: str = ""


@dataclass(order=True, slots=True)
class _Waiting:
    rank: float
    number: int
    turn: asyncio.Future[None] = field(compare=False)
    account: Account = field(compare=False)


class Turns:
    """Gives out turns. One for each server."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._accounts: dict[Hashable, Account] = {}
        self._waiting: list[_Waiting] = []
        self._number = 0
        self._spent = 0.0
        self._round_ends = False

    def account(self, caller: Hashable) -> Account:
        """The account of a caller: an address until it is known who it is, then a user."""
        found = self._accounts.get(caller)
        if found is None:
            if len(self._accounts) >= CALLERS_MAX:
                self._forget()
            found = self._accounts[caller] = Account(at=self._clock())
        return found

    def _forget(self) -> None:
        now = self._clock()
        by_use = sorted(self._accounts.items(), key=lambda item: item[1].used_at(now))
        self._accounts = dict(by_use[len(by_use) // 2 :])

    @types.coroutine
    def run(self, work: Work, call: Coroutine[Any, Any, T]) -> Generator[Any, Any, T]:
        """Await ``call``, each of whose turns waits until it is due and is paid by ``work``."""
        error: BaseException | None = None
        while True:
            if self._waiting or self._spent >= ROUND_SECONDS:
                try:
                    yield from self._wait(work.account)
                except BaseException as cancelled:  # noqa: BLE001  # it is the call's to handle
                    error = cancelled
            started = self._clock()
            try:
                awaited = call.send(None) if error is None else call.throw(error)
            except StopIteration as stop:
                result: T = stop.value
                return result
            finally:
                self._pay(work, started)
            error = None
            try:
                yield awaited
            except BaseException as raised:  # noqa: BLE001  # so is this
                error = raised

    def _pay(self, work: Work, started: float) -> None:
        now = self._clock()
        seconds = now - started
        work.seconds += seconds
        work.account.add(seconds, now)
        self._spent += seconds
        self._end_round()

    def _end_round(self) -> None:
        if not self._round_ends:
            self._round_ends = True
            asyncio.get_running_loop().call_soon(self._next_round)

    def _wait(self, account: Account) -> asyncio.Future[None]:
        """The next turn of this caller."""
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        now = self._clock()
        self._number += 1
        # All that was used fades at the same pace, so that this order holds while they wait.
        rank = math.log2(max(account.used_at(now), _SHORTEST)) + now / HALF_LIFE_SECONDS
        heapq.heappush(self._waiting, _Waiting(rank, self._number, turn, account))
        self._end_round()
        return turn

    def _next_round(self) -> None:
        """Runs once in a round of the loop, after the turns that the last one gave out."""
        self._round_ends = False
        self._spent = left = 0.0
        left = ROUND_SECONDS
        while self._waiting and left > 0:
            waiting = heapq.heappop(self._waiting)
            if not waiting.turn.done():
                waiting.turn.set_result(None)
                left -= max(waiting.account.turn, _SHORTEST)
        if self._waiting:
            self._end_round()


async def pause() -> None:
    """End this turn of a long piece of work."""
    await asyncio.sleep(0)
