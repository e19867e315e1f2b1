"""An attempt: one agent's run of a leader's order, under the lock of its VM or image.

If the agent crashes, another attempt continues the order. It can read the *journal notes* that
earlier attempts stored in the host's journal.
"""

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
    """Return the event loop's monotonic time, in seconds."""
    return asyncio.get_running_loop().time()


@dataclass
class _Restart:
    """When an attempt's timeout was last restarted; None if never."""

    at: float | None = None


@dataclass(frozen=True)
class Attempt:
    """The context in which an action runs.

    An action is interrupted only in ``check``, ``pause`` and ``interruptible``.

    Attributes:
        group_locks: the locks that ``group_locks.keep`` holds, by volume group.
        guards: further checks that ``check`` runs, by the directory that each protects.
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
    group_locks: dict[str, Lock] = field(default_factory=dict)
    _names: Iterator[int] = field(default_factory=count)
    _restart: _Restart = field(default_factory=_Restart, init=False)

    @property
    def history(self) -> str:
        """The history of the zone that gave the order."""
        return self.entry["history"]

    @property
    def is_overdue(self) -> bool:
        """Whether the order's timeout has passed since ``began`` and the last restart."""
        since = self.began if self._restart.at is None else self._restart.at
        return clock() - since >= self.order["timeout_seconds"]

    def restart_timeout(self) -> None:
        """Count the order's timeout from now, because a copy has come closer to its end."""
        self._restart.at = clock()

    def unique_name(self) -> str:
        """Return a new name, made of the order's ID, the attempt's number and a counter."""
        return f"{self.order['id']}-{self.entry['attempts']}-{next(self._names)}"

    async def say(self, line: str) -> None:
        """Show a line of progress to the leader, and to agents that wait for this order."""
        self.progress(line)
        await self.journal.set_output(line)

    def noted(self, key: str) -> Any:
        """Return the note that this or an earlier attempt stored under ``key``, or None."""
        return self.entry["notes"].get(key)

    async def note(self, key: str, value: object) -> None:
        """Store a JSON value durably in the journal, for this and later attempts."""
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
        """Raise if this attempt may no longer act. Call it before each change to the host.

        Raises:
            Superseded: a later order for the same VM or image has arrived.
            Stale: the host has accepted a newer leader.
            Failed: one of the ``guards`` refuses, for example because another host took the VM
                over.
        """
        for guard in list(self.guards.values()):
            await guard()
        await self._check_sequence()
        await self.leader.check()

    async def pause(self, seconds: float) -> None:
        """Sleep, then call ``check``, which raises if this attempt may no longer act."""
        await asyncio.sleep(seconds)
        await self.check()

    async def interruptible(self, work: Awaitable[T]) -> T:
        """Await ``work``, which must be safe to cancel, and return its result.

        A later order cancels it and raises ``Superseded``. The order's timeout cancels it and
        raises ``Failed``. A newer leader does not stop it, because that leader will want the same
        result.
        """
        task = asyncio.ensure_future(work)
        try:
            while True:
                await asyncio.wait([task], timeout=POLL_SECONDS)
                if task.done():
                    return task.result()
                await self._check_sequence()
                if self.is_overdue:
                    when = "" if self._restart.at is None else " since the copy last advanced"
                    seconds = self.order["timeout_seconds"]
                    raise Failed(f"Not finished after {seconds} seconds{when}")
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _check_sequence(self) -> None:
        """Raise ``Superseded`` if a later order for the same VM or image has arrived."""
        if await self.journal.is_superseded():
            raise Superseded
