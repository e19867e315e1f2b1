"""Grants the lock of each volume group to one order at a time, in the order of their requests."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial

from oned.agent.backoff import Backoff
from oned.agent.protocol import Result
from oned.agent.protocol.group_locks import WAITING, Inquiry, Request
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model.access.callers import ONEADMIN
from oned.model.observed import Progress
from oned.model.tables.orders import SSH, Target
from oned.resources.reactions import group_locks
from oned.resources.reactions.group_locks import LOCKS, Holder
from oned.transactions.changes import Changes

POLL_SECONDS = (0.05, 1.0)
"""The first and the longest pause between two inquiries of a holder."""
_SLOWDOWN = 1.2


@dataclass(slots=True)
class _Waiter:
    """``ticket`` is empty while there is nothing to grant."""

    group: str
    host: str
    ticket: str
    progress: Progress


class GroupLocks:
    """Has a task for each group whose lock is held or wanted. A new leader continues it."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._waiters: dict[str, _Waiter] = {}
        self._reasons: dict[str, str] = {}
        """The groups that have a task, each with the text that says whom it waits for."""

    def load(self) -> None:
        for row in LOCKS.find(self._changes.services.database.reader):
            self._start(row.name)

    def follow(self, order_id: str, host: str, progress: Progress) -> None:
        """Handle an order's new line of progress, which may ask for a lock."""
        self.forget(order_id)
        if request := Request.parse(progress.output):
            self._waiters[order_id] = _Waiter(request.group, host, request.ticket, progress)
            self._start(request.group)
            progress.output = self._describe(request.group)

    def forget(self, order_id: str) -> None:
        """Drop the request of an order that has ended, or whose host no longer answers."""
        self._waiters.pop(order_id, None)

    def explain(self, result: Result) -> Result:
        """Add whom an order has waited for in vain."""
        request = Request.parse(result.get("message", ""))
        return {**result, "message": self._describe(request.group)} if request else result

    def _describe(self, group: str) -> str:
        return WAITING + group + self._reasons.get(group, "")

    def _start(self, group: str) -> None:
        if group not in self._reasons:
            self._reasons[group] = ""
            self._tasks.start(("volume group", group), partial(self._serve, group))

    async def _serve(self, group: str) -> None:
        while True:
            await self._wait_until_free(group)
            queue = [(key, it) for key, it in self._waiters.items() if it.group == group]
            if not any(it.ticket for _, it in queue):
                del self._reasons[group]
                return
            key, waiter = next((key, it) for key, it in queue if it.ticket)
            # Ask first: a grant to a host that has just failed would block all others.
            holder = Holder(waiter.host, waiter.ticket)
            is_in_use = await self._is_in_use(group, holder, is_granted=False)
            if is_in_use is None:
                if key in self._waiters:
                    self._waiters[key] = self._waiters.pop(key)  # now the last in the queue
                await asyncio.sleep(POLL_SECONDS[0])
                continue
            if is_in_use:
                await self._changes.decide(group_locks.grant, group, holder)
            if not is_in_use or holder in self._changes.read(group_locks.holders, group):
                waiter.ticket = ""

    async def _wait_until_free(self, group: str) -> None:
        pauses = iter(Backoff(*POLL_SECONDS, _SLOWDOWN))
        finished: list[Holder] = []
        silent: list[Holder] = []
        while True:
            await self._changes.decide(group_locks.release, group, finished)
            holders = self._changes.read(group_locks.holders, group)
            self._show(group, _reason(holders, silent))
            if not holders:
                return
            answers = await asyncio.gather(
                *(self._is_in_use(group, it, is_granted=bool(it.ticket)) for it in holders)
            )
            found = dict(zip(holders, answers, strict=True))
            finished = [it for it in holders if found[it] is False]
            silent = [it for it in holders if found[it] is None]
            if not finished:
                await asyncio.sleep(next(pauses))

    async def _is_in_use(self, group: str, holder: Holder, *, is_granted: bool) -> bool | None:
        """Ask a host about a ticket. None if it gives no answer."""
        query = Inquiry(
            query="group-lock", group=group, ticket=holder.ticket, is_granted=is_granted
        )
        result = await self._links.ask(Target(SSH, holder.host), query, ONEADMIN)
        answer = result.get("details", {}).get("is_in_use")
        return answer if isinstance(answer, bool) else None

    def _show(self, group: str, reason: str) -> None:
        self._reasons[group] = reason
        for waiter in self._waiters.values():
            if waiter.group == group:
                waiter.progress.output = self._describe(group)


def _reason(holders: list[Holder], silent: list[Holder]) -> str:
    if not holders:
        return ""
    holder = next((it for it in holders if it in silent), holders[0])
    text = f", which {holder.host} " + ("holds" if holder.ticket else "may hold since a restore")
    if holder in silent:
        text += (
            f". {holder.host} does not answer. If it is down, power it off and run:"
            f" onehost fenced {holder.host}"
        )
    return text
