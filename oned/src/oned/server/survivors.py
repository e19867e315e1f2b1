"""Finds out which servers of a zone are left, and whether to rebuild it from this one."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from oned.errors import StorageError
from oned.model.tables import zone_history
from oned.raft.types import Member
from oned.server import forced_bootstrap, original_probe
from oned.storage import server_state, snapshot
from oned.storage.inspection import Frozen, read_only


class Server(NamedTuple):
    """A member of the zone, as this machine finds it.

    Attributes:
        is_left: it has this zone's data, and is this server or answers.
        has_leader: it knows a leader of this zone, or of one that was rebuilt from it.
        last: the term and index of its log's last entry; None if they are unknown.
    """

    member: Member
    is_own: bool = False
    is_left: bool = False
    has_leader: bool = False
    last: tuple[int, int] | None = None


async def find(database: Path) -> list[Server]:
    """Ask each member in ``database`` whether it still has the zone's data; return the results.

    The database may be in use, and is not changed.

    Raises:
        StorageError: the database cannot be read, or has no zone.
    """
    if (own := forced_bootstrap.held(database)) is None:
        raise StorageError(f"{database} has no zone: use another server, or restore a backup")
    with read_only(database) as connection:
        members = snapshot.position(connection, server_state.load(connection))[1].members
        history = zone_history.read(Frozen(connection))

    async def ask(member: Member) -> Server:
        """Ask one member whether it has the zone's data and a leader, and return the result.

        This machine's own server counts as having the data even if it is not running.
        """
        answer = await original_probe.ask(member.endpoint)
        server = Server(member)
        theirs = (answer and answer["history"]) or ""
        if answer and theirs and theirs.partition(".")[0] == history.partition(".")[0]:
            server = Server(
                member, False, theirs == history, answer["has_leader"], answer.get("last")
            )
        if member.server_id == own.server_id:
            return server._replace(is_own=True, is_left=True, last=(own.term, own.index))
        return server

    return list(await asyncio.gather(*map(ask, members)))


def objection(servers: Sequence[Server]) -> str:
    """Return why a rebuild from this server would needlessly lose data, or an empty string."""
    own = next((server for server in servers if server.is_own), None)
    if own is None:
        return "this server is not a member of the zone. Use another one"
    if led := [server.member.name for server in servers if server.has_leader]:
        return f"{led[0]} has a leader, so the zone works"
    voters = [server for server in servers if server.member.voter]
    if 2 * sum(server.is_left for server in voters) > len(voters):
        return "a majority of the servers is left. Start them all, and check their connections"
    left = (server for server in servers if server.is_left)
    best = max(left, key=lambda server: (server.last or (0, 0), server.is_own))
    return "" if best.is_own else f"{best.member.name} has a newer log. Run the command there"
