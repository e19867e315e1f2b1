"""One agent's work on an order, under the subject's lock."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from itertools import count
from typing import Any, TypeVar

from oned.agent.errors import Failed, Superseded
from oned.agent.execution.journal import Entry, Journal
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.execution.mounts import Mounts
from oned.agent.protocol import Order
from oned.agent.system import Lock, System

POLL_SECONDS = 0.2
"""How often agents look for what other agents have written."""

T = TypeVar("T")


def clock() -> float:
    return asyncio.get_running_loop().time()


@dataclass(frozen=True)
class Attempt:
    """Work is interrupted only in ``check``, ``pause`` and ``interruptible``.

    Attributes:
        guards: further conditions for ``check``, by the directory that each protects.
    """

    system: System
    mounts: Mounts
    leader: LeaderToken
    journal: Journal
    order: Order
    entry: Entry
    lock: Lock
    progress: Callable[[str], None]
    began: float = field(default_factory=clock)
    guards: dict[str, Callable[[], Awaitable[None]]] = field(default_factory=dict)
    _names: Iterator[int] = field(default_factory=count)

    @property
    def is_overdue(self) -> bool:
        return clock() - self.began >= self.order["timeout_seconds"]

    def unique_name(self) -> str:
        return f"{self.order['id']}-{self.entry['attempts']}-{next(self._names)}"

    async def say(self, line: str) -> None:
        self.progress(line)
        await self.journal.set_output(line)

    def noted(self, key: str) -> Any:
        """What this attempt or an earlier one has noted; None if nothing."""
        return self.entry["notes"].get(key)

    async def note(self, key: str, value: object) -> None:
        await self.journal.note({key: value})
        self.entry["notes"][key] = value

    @property
    def warnings(self) -> list[str]:
        """What this attempt and earlier ones have passed to ``warn``."""
        return list(self.noted("warnings") or ())

    async def warn(self, text: str) -> None:
        """Note a warning for the order's result, unless it is noted already."""
        if text not in self.warnings:
            await self.note("warnings", [*self.warnings, text])

    async def check(self) -> None:
        """Call this before each effect: it raises if a later order or leader has arrived."""
        for guard in list(self.guards.values()):
            await guard()
        await self._check_sequence()
        await self.leader.check()

    async def pause(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
        await self.check()

    async def interruptible(self, work: Awaitable[T]) -> T:
        """Await work that is safe to abandon, until a later order or the timeout stops it.

        A later leader does not stop it: that leader will want the same result.
        """
        task = asyncio.ensure_future(work)
        try:
            while True:
                await asyncio.wait([task], timeout=POLL_SECONDS)
                if task.done():
                    return task.result()
                await self._check_sequence()
                if self.is_overdue:
                    raise Failed(f"Not finished after {self.order['timeout_seconds']} seconds")
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _check_sequence(self) -> None:
        if await self.journal.is_superseded():
            raise Superseded
