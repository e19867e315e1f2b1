"""Grants the lock of each shared LVM volume group to one order at a time, first come first served.

An order (an action that runs on a host) requests the lock in a line of its progress output, with a
ticket that identifies the request. The leader stores the holder, and polls its host until the
ticket is no longer in use.
"""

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
    """An order that waits for a group's lock.

    ``ticket`` is empty while there is nothing to grant.
    """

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
        """Start a task for each volume group that has a stored lock."""
        for row in LOCKS.find(self._changes.services.database.reader):
            self._start(row.name)

    def follow(self, order_id: str, host: str, progress: Progress) -> None:
        """Drop an order's former lock request, and queue the one in its new progress line, if any.

        Such a line in ``progress.output`` is replaced by a message for users.
        """
        self.forget(order_id)
        if request := Request.parse(progress.output):
            self._waiters[order_id] = _Waiter(request.group, host, request.ticket, progress)
            self._start(request.group)
            progress.output = self._describe(request.group)

    def forget(self, order_id: str) -> None:
        """Drop the request of an order that has ended, or whose host no longer answers."""
        self._waiters.pop(order_id, None)

    def explain(self, result: Result) -> Result:
        """Return an order's ``result`` in a form for users.

        If its message is a raw lock request, return a copy whose message says which lock the order
        waited for, and who holds it.
        """
        request = Request.parse(result.get("message", ""))
        return {**result, "message": self._describe(request.group)} if request else result

    def _describe(self, group: str) -> str:
        """Return the progress message of an order that waits for this group's lock."""
        return WAITING + group + self._reasons.get(group, "")

    def _start(self, group: str) -> None:
        """Start the task that grants a group's lock, unless that task is already running."""
        if group not in self._reasons:
            self._reasons[group] = ""
            self._tasks.start(("volume group", group), partial(self._serve, group))

    async def _serve(self, group: str) -> None:
        """Grant a group's lock to each waiting order in turn.

        Return when it is free and none waits.

        An order whose host does not answer moves to the end of the queue.
        """
        while True:
            await self._wait_until_free(group)
            queue = [
                (key, queued) for key, queued in self._waiters.items() if queued.group == group
            ]
            if not any(queued.ticket for _, queued in queue):
                del self._reasons[group]
                return
            key, waiter = next((key, queued) for key, queued in queue if queued.ticket)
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
        """Poll the holders of a group's lock and release those that are done, until none is left.

        The poll also tells a holder that it was granted the lock.
        """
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
                *(
                    self._is_in_use(group, holder, is_granted=bool(holder.ticket))
                    for holder in holders
                )
            )
            in_use = dict(zip(holders, answers, strict=True))
            finished = [holder for holder in holders if in_use[holder] is False]
            silent = [holder for holder in holders if in_use[holder] is None]
            if not finished:
                await asyncio.sleep(next(pauses))

    async def _is_in_use(self, group: str, holder: Holder, *, is_granted: bool) -> bool | None:
        """Ask a host whether it still needs the lock for a ticket. Return None without an answer.

        With ``is_granted``, the query also tells the host that the ticket has the lock.
        """
        query = Inquiry(
            query="group-lock", group=group, ticket=holder.ticket, is_granted=is_granted
        )
        result = await self._links.ask(Target(SSH, holder.host), query, ONEADMIN)
        answer = result.get("details", {}).get("is_in_use")
        return answer if isinstance(answer, bool) else None

    def _show(self, group: str, reason: str) -> None:
        """Remember why a group's lock is unavailable, and show that in each waiting order's
        progress.
        """
        self._reasons[group] = reason
        for waiter in self._waiters.values():
            if waiter.group == group:
                waiter.progress.output = self._describe(group)


def _reason(holders: list[Holder], silent: list[Holder]) -> str:
    """Return the clause of a waiting message that names a holder, or "" if there is none.

    A holder that does not answer (``silent``) is preferred, and gets advice on how to fence it.
    """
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
