"""Faults that leave servers alive. If only the leader has one, a fit server must replace it."""

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable
from typing import Any

from lab.zonelab.trouble import Trouble
from proof.chaos.fault import Fault, Unmet
from proof.scope import Scope

HAND_OVER_SECONDS = 30.0
"""The promise is ten seconds; the rest is for a busy machine."""

QUIET_SECONDS = 6.0
FIT_SECONDS = 60.0
TRANSFERS_MAX = 3
DAYS = (2, 4000)
SLOW_MS = (150, 400)
STOPPED_SECONDS, RUNNING_SECONDS = 0.54, 0.06


class Impairment(Fault):
    """Impairs its victims. To hit only the leader, it first waits until all servers are fit."""

    def impair(self) -> set[str]:
        """Impair the victims, and return all servers that are impaired now."""
        raise NotImplementedError

    async def start(self) -> str:
        """Raise Unmet unless a leader that is the only victim hands over, once."""
        if self.scope not in (None, Scope.ONE):
            self.impair()
            return "impaired"
        await self._until_all_are_fit()
        if any(it["recent_transfers"] >= TRANSFERS_MAX for it in await self._views()):
            await self._forget_transfers()
        leader, began = await self.leader(), time.monotonic()
        self.victims = [leader]
        impaired = self.impair()

        async def is_replaced() -> bool:
            return await self.zone.leader() not in (None, *impaired)

        await self._until(is_replaced, HAND_OVER_SECONDS, f"no fit server replaces {leader}")
        seconds, successor = time.monotonic() - began, await self.leader()
        made = await self._transfers_made()
        await asyncio.sleep(QUIET_SECONDS)
        if await self._transfers_made() > made:
            raise Unmet(f"transfers go on after {successor} has replaced {leader}")
        cables = self.zone.cables
        if cables and (holders := cables.holders()) != [await self.zone.leader()]:
            raise Unmet(f"{successor} has replaced {leader}, but the floating IP is on {holders}")
        return f"{successor} replaced {leader} after {seconds:.1f} s"

    async def _forget_transfers(self) -> None:
        """Restart all servers at once, because the limit might hold the next transfer back."""
        for name in self.zone.names:
            await self.zone.kill(name)
        await self.zone.heal()
        await self._until_all_are_fit()

    async def _views(self) -> list[dict[str, Any]]:
        return [it["fitness"] for it in (await self.zone.statuses()).values() if it]

    async def _transfers_made(self) -> int:
        return sum(it["transfers_made"] for it in await self._views())

    async def _until_all_are_fit(self) -> None:
        async def all_are_fit() -> bool:
            servers = [server for view in await self._views() for server in view["servers"]]
            fit = sum(it["voter"] and it["state"] == "fit" for it in servers)
            return fit == len(self.zone.names) ** 2 and await self.zone.leader() is not None

        await self._until(all_are_fit, FIT_SECONDS, "a healed server stays impaired")

    async def _until(self, is_so: Callable[[], Awaitable[bool]], seconds: float, text: str) -> None:
        end = time.monotonic() + seconds
        while not await is_so():
            if time.monotonic() > end:
                raise Unmet(f"{text} for {seconds:g} s: {await self._views()}")
            await asyncio.sleep(0.1)

    def other(self, leader: str) -> str:
        return self.random.choice([name for name in self.zone.names if name != leader])


class ClockJump(Impairment):
    """Its clock is days or years ahead or behind."""

    name = "clock-jump"
    needs_machine = True

    def impair(self) -> set[str]:
        days = self.random.choice((-1, 1)) * self.random.randint(*DAYS)
        self.afflict(Trouble(ahead_seconds=days * 86_400))
        return set(self.victims)


class Limp(Impairment):
    """It runs for a tenth of the time, often enough for its heartbeats."""

    name = "limp"
    _task: asyncio.Task[None] | None = None

    def impair(self) -> set[str]:
        self._task = asyncio.create_task(self._limp())
        return set(self.victims)

    async def _limp(self) -> None:
        while True:
            self.signal(signal.SIGSTOP)
            await asyncio.sleep(STOPPED_SECONDS)
            self.signal(signal.SIGCONT)
            await asyncio.sleep(RUNNING_SECONDS)

    def release(self) -> None:
        if self._task is not None:
            self._task.cancel()


class SlowLeaderDisk(Impairment):
    name = "slow-leader-disk"
    is_scoped = False
    needs_machine = True

    def impair(self) -> set[str]:
        self.afflict(Trouble(slow_ms=self.random.randint(*SLOW_MS)))
        return set(self.victims)


class OneWayLink(Impairment):
    """One direction is cut between the leader and one follower."""

    name = "one-way-link"
    is_scoped = False

    def impair(self) -> set[str]:
        (leader,) = self.victims
        pair = self.random.sample([leader, self.other(leader)], 2)
        self.zone.network.cut(*pair)
        return set(pair)


class PartialPartition(Impairment):
    """The leader and one follower lose each other, and keep all other servers."""

    name = "partial-partition"
    is_scoped = False

    def impair(self) -> set[str]:
        (leader,) = self.victims
        other = self.other(leader)
        self.zone.network.cut(leader, other)
        self.zone.network.cut(other, leader)
        return {leader, other}


class ClientLink(Impairment):
    """The interface of its floating IP loses its carrier."""

    name = "client-link"
    needs_cables = True

    def impair(self) -> set[str]:
        assert self.zone.cables is not None
        for victim in self.victims:
            self.zone.cables.pull(victim)
        return set(self.victims)


IMPAIRMENTS = (ClockJump, Limp, SlowLeaderDisk, OneWayLink, PartialPartition, ClientLink)
