"""Keeps the roster, the sealed list of the zone's hosts, and returns it to a restored zone."""

from __future__ import annotations

from contextlib import suppress

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution import journal
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.protocol import Result, records, wire
from oned.agent.protocol.records import RosterQuery, StoredRoster
from oned.agent.system import System


async def answer(system: System, leader: LeaderToken, query: RosterQuery) -> Result:
    """Store the query's roster if it has one, and describe the stored roster.

    An unreadable or damaged file counts as none.
    """
    path = f"{journal.directory(system)}/{records.ROSTER}"
    sealed = query["sealed"]
    async with files.locked(system, f"{path}.lock"):
        if sealed:
            await leader.check()
            await files.replace(system, path, f"{sealed}\n".encode())
        else:
            with suppress(Failed):
                sealed = (await system.read(path) or b"").decode(errors="replace").strip()
    stored = StoredRoster()
    if header := records.header_of(sealed):
        pieces = wire.pieces(sealed) if query["with_text"] else []
        stored = StoredRoster(subject=header.subject, pieces=pieces)
    return {"outcome": "done", "details": dict(stored)}
