"""The host's half of the lock that lets one host at a time change a volume group's metadata.

An order takes a local lock, writes a ticket beside it, and waits until the leader grants that
ticket. The ticket is in use for as long as the order, or a program that it started, keeps the local
lock. No ticket is used twice, so a late grant has no effect, and no file has to survive a reboot.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from oned.agent.backoff import Backoff
from oned.agent.errors import Unavailable
from oned.agent.execution import journal
from oned.agent.execution.attempt import Attempt, clock
from oned.agent.protocol import Result
from oned.agent.protocol.group_locks import Inquiry, Request
from oned.agent.system import Lock, System

POLL_SECONDS = 0.05
_FOR_GRANT = Backoff(POLL_SECONDS, 0.25, 1.05)
_IN_QUEUE = Backoff(POLL_SECONDS, 1.0, 1.1)
"""The polling for the local lock. It is slower, since many waiters would take the holder's CPU."""
LEAST_WAIT_SECONDS = 60
"""An order waits this long even after its timeout, so that it can still clean up."""


@asynccontextmanager
async def hold(attempt: Attempt, group: str) -> AsyncIterator[Lock]:
    """Wait for a volume group's local lock and the leader's grant, and yield the lock.

    Every program that changes the group must inherit it. All other hosts wait meanwhile, so copy no
    data in the block. It is reentrant only inside ``keep``. The request reaches the leader as a
    line of progress, so nothing else may call ``attempt.say`` during the wait.

    Raises:
        Unavailable: the order has timed out.
    """
    if group in attempt.group_locks:
        yield attempt.group_locks[group]
        return
    system = attempt.system
    began = clock()
    path = _path(system, group)
    request = Request(group)
    in_queue = iter(_IN_QUEUE)
    for_grant = iter(_FOR_GRANT)

    async def pause(seconds: float) -> None:
        """Sleep for ``seconds``, and then check that the order may still act.

        Raises ``Unavailable`` instead if the order has timed out and has waited
        ``LEAST_WAIT_SECONDS`` for the lock.
        """
        if attempt.is_overdue and clock() > began + LEAST_WAIT_SECONDS:
            raise Unavailable(str(Request(group)))
        await attempt.pause(seconds)

    await attempt.say(str(request))
    while (lock := await system.try_lock(path)) is None:
        await pause(next(in_queue))
    try:
        # The time keeps it unique on a host that has lost its journal.
        request = Request(group, f"{attempt.unique_name()}-{system.now():.3f}")
        ticket = _content(attempt.leader.token["history"], request.ticket)
        await system.write(f"{path}.ticket", ticket)
        await attempt.say(str(request))
        while await system.read(f"{path}.granted") != ticket:
            await pause(next(for_grant))
        await attempt.say(f"Changing volume group {group}")
        await attempt.check()
        yield lock
    finally:
        lock.release()
    await attempt.say("")


@asynccontextmanager
async def keep(attempt: Attempt, group: str) -> AsyncIterator[None]:
    """Hold a volume group's lock, so that ``hold`` and ``keep`` do not wait inside the block."""
    is_nested = group in attempt.group_locks
    async with hold(attempt, group) as lock:
        attempt.group_locks[group] = lock
        try:
            yield
        finally:
            if not is_nested:
                del attempt.group_locks[group]


async def answer(system: System, history: str, inquiry: Inquiry) -> Result:
    """Answer the leader's inquiry about a ticket, with ``is_in_use`` in the result's details.

    If the ticket is in use and the inquiry grants it, write it to the ``.granted`` file, which lets
    the waiting order proceed. ``history`` is the zone's ID, which changes with each restore. An
    inquiry without a ticket asks whether an order from another history holds the local lock.
    """
    path = _path(system, inquiry["group"])
    ticket = _content(history, inquiry["ticket"])
    # Only the holder of the local lock writes a ticket, so a new one proves that the last is over.
    current = await system.read(f"{path}.ticket") or b""
    is_in_use = current == ticket if inquiry["ticket"] else not current.startswith(ticket)
    if is_in_use and (lock := await system.try_lock(path)):
        lock.release()
        is_in_use = False
    if is_in_use and inquiry["is_granted"] and await system.read(f"{path}.granted") != ticket:
        await system.write(f"{path}.granted", ticket)
    return {"outcome": "done", "details": {"is_in_use": is_in_use}}


def _path(system: System, group: str) -> str:
    """Return the path of a volume group's local lock file."""
    return journal.lock_path(system, f"group.{group}")


def _content(history: str, ticket: str) -> bytes:
    """Return the content of the ``.ticket`` and ``.granted`` files for a ticket."""
    return f"{history} {ticket}".encode()
