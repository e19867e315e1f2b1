"""Describes and resumes halted domains: those that are paused, asleep or crashed."""

from __future__ import annotations

from contextlib import suppress

from oned.agent.backoff import Backoff
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt, clock
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.execution.mounts import Mounts
from oned.agent.protocol import HALTED, Machine, Report
from oned.agent.system import ASLEEP, CRASHED, IO_ERROR

RESUME_FREE_MB = 16
"""The free space needed to resume a guest. With less, it would be paused again immediately."""
_RESUME = Backoff(first=5.0, most=300.0)
"""First and longest pause between two attempts: free space does not cure a broken disk."""


def describe(state: str) -> str:
    """Return a halted domain's state together with its remedy, as a message for users."""
    return {
        IO_ERROR: f"{state}: its datastore on the host is full or failing. It resumes"
        " automatically when there is space",
        CRASHED: f"{state}. Restart it with: onevm poweroff --hard, then onevm resume",
        ASLEEP: f"{state}: the guest went to sleep. Wake it with: onevm resume",
    }.get(state, f"{state}. Continue it with: onevm resume")


async def state_of(attempt: Attempt, machine: Machine) -> str | None:
    """Return the state of the VM's domain if it is halted, or None if it runs or is missing."""
    return (await attempt.system.halted_domains(machine["uuid"])).get(machine["domain"])


async def wake(attempt: Attempt, machine: Machine) -> None:
    """Resume a domain if it is halted. Raises ``Failed`` with the reason if it cannot run."""
    state = await state_of(attempt, machine)
    if state is None:
        return
    if state == CRASHED or (
        state == IO_ERROR and not await _has_space(attempt.mounts, machine["directory"])
    ):
        raise Failed(HALTED + describe(state))
    await attempt.check()
    await attempt.system.resume_domain(machine["uuid"], state)


class Resumer:
    """Resumes guests after a full disk. That starts no domain, so it needs no order or lock."""

    def __init__(self, mounts: Mounts, leader: LeaderToken, datastores: str) -> None:
        self._mounts = mounts
        self._leader = leader
        self._datastores = datastores
        self._backoffs: dict[str, tuple[float, float]] = {}
        """By UUID: when the next attempt is due, and the pause before it."""

    async def resume_next(self, report: Report) -> None:
        """Try to resume a domain that an I/O error has paused, if its datastore has space again.

        A failure is ignored, and each domain is retried with backoff. A call tries at most one, so
        that the next report is not late.
        """
        longest = _RESUME.most
        self._backoffs = {
            uuid: backoff
            for uuid, backoff in self._backoffs.items()
            if clock() < backoff[0] + longest
        }
        for uuid, directory in self._paused(report):
            due, pause = self._backoffs.get(uuid, (clock(), 0.0))
            if clock() < due or not await _has_space(self._mounts, directory):
                continue
            pause = _RESUME.after(pause)
            self._backoffs[uuid] = clock() + pause, pause
            await self._leader.check()
            with suppress(Failed, Unavailable):  # The reports continue to show it as paused.
                await self._mounts.system.resume_domain(uuid, IO_ERROR)
            return

    def _paused(self, report: Report) -> list[tuple[str, str]]:
        """Return the UUID and directory of each domain that an I/O error has paused.

        A domain without a VM directory on this host is not ours, and is left out.
        """
        halted = report.get("halted")
        domains = report["domains"]
        if not halted or not domains:
            return []
        paths = [*report["directories"], *report.get("shared", ())]
        names = {f"one-{path.partition('/')[2]}": path for path in paths}
        return [
            (domains[name], f"{self._datastores}/{names[name]}")
            for name, text in halted.items()
            if text.startswith(IO_ERROR) and name in names
        ]


async def _has_space(mounts: Mounts, directory: str) -> bool:
    """Return True if the datastore of a VM's directory answers, and has ``RESUME_FREE_MB`` free."""
    with suppress(Failed, Unavailable):
        return (await mounts.space(directory.rpartition("/")[0]))["free_mb"] >= RESUME_FREE_MB
    return False
