"""Deletes the journals of VMs and images that have ended, and unused lock files."""

from __future__ import annotations

from urllib.parse import unquote

from oned.agent import files
from oned.agent.execution import journal
from oned.agent.execution.closed_orders import ClosedOrders, covers
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.protocol import Result
from oned.agent.protocol.journals import Closed, ForgetJournals
from oned.agent.system import System

KEPT_SECONDS = 7 * 86400
"""How long a journal is kept after its last order. This is for troubleshooting, not safety."""
PAGE_NAMES = 256


async def answer(system: System, leader: LeaderToken, query: ForgetJournals) -> Result:
    """Delete the expired journals among ``query["ended"]``, and return a page of the host's
    remaining journals.

    A journal has expired if each of its orders is closed or predates a restore, and is
    ``KEPT_SECONDS`` old. A locked journal is skipped. ``query["closed"]`` is stored before any
    journal is deleted, so that the host still refuses those orders. The result has the ``names``
    that sort after ``query["after"]``. When that page is empty, unused lock files are deleted too.
    """
    directory = journal.directory(system)
    if query["ended"]:
        closed = await ClosedOrders(system, leader, directory).add(query["closed"])
        for name in query["ended"]:
            await _forget(system, leader, name, closed)
    stored = await system.names(f"{directory}/orders")
    kept = {unquote(name.removesuffix(".json")) for name in stored if name.endswith(".json")}
    names = sorted(name for name in kept if name > query["after"])[:PAGE_NAMES]
    if not names:
        await _sweep_locks(system, kept)
    return {"outcome": "done", "details": {"names": names}}


async def _forget(system: System, leader: LeaderToken, name: str, closed: Closed) -> None:
    """Delete a journal if it is not locked, and all its orders are over and old enough.

    An order is over if it is closed or predates a restore.
    """

    def is_over(entry: journal.Entry) -> bool:
        """Return True if an order is closed or predates a restore, and is ``KEPT_SECONDS`` old."""
        is_closed = entry["history"] != leader.token["history"] or covers(closed, entry["sequence"])
        return is_closed and entry["events"][-1]["time"] <= system.now() - KEPT_SECONDS

    locks = journal.lock_path(system, name)
    path = journal.orders_path(system, name)
    if (work := await system.try_lock(f"{locks}.work")) is None:
        return
    try:
        async with files.locked(system, f"{locks}.edit"):
            await leader.check()
            if all(map(is_over, await journal.load(system, path))):
                await system.remove(f"{path}.new")
                await system.remove(path)
    finally:
        work.release()


async def _sweep_locks(system: System, journals: set[str]) -> None:
    """Delete the unlocked lock files that belong to none of these journals.

    Those of volume groups stay, because they hold data.
    """
    directory = f"{journal.directory(system)}/locks"
    for name in await system.names(directory):
        is_needed = name.startswith("group.") or unquote(name).rpartition(".")[0] in journals
        if not is_needed and (lock := await system.try_lock(f"{directory}/{name}")) is not None:
            try:
                await system.remove(f"{directory}/{name}")
            finally:
                lock.release()
