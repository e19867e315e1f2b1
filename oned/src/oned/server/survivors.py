"""Finds out which servers of a zone are left, and whether to rebuild it from this one."""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from oned.raft.types import Member
from oned.server import original_probe
from oned.storage.archive.catalog import Name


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

    def __str__(self) -> str:
        facts = ["this server"] if self.is_own else []
        if not self.is_own:
            answers = self.is_left or self.has_leader
            facts.append("answers" if answers else "does not answer, or has lost its data")
        if self.last:
            facts.append(f"its log ends at term {self.last[0]}, index {self.last[1]}")
        if self.has_leader:
            facts.append("it has a leader")
        return f"{self.member.name} at {self.member.endpoint}: {'; '.join(facts)}"


async def find(
    members: Sequence[Member], history: Name, *, own_name: str, own_last: tuple[int, int] | None
) -> list[Server]:
    """Ask each member whether it still has data of ``history`` and a leader; return the results.

    This machine's server need not run: ``own_last`` is where its log ends, or None without data.
    """

    async def ask(member: Member) -> Server:
        answer = await original_probe.ask(member.endpoint)
        server = Server(member)
        theirs = Name.of("", (answer and answer["history"]) or "")
        if answer and theirs.origin and theirs.origin == history.origin:
            is_left = theirs.rebuild == history.rebuild
            server = Server(member, False, is_left, answer["has_leader"], answer.get("last"))
        if member.name == own_name:
            return server._replace(is_own=True, is_left=own_last is not None, last=own_last)
        return server

    return list(await asyncio.gather(*map(ask, members)))


async def with_leader(endpoints: Sequence[str]) -> str:
    """Return the first of these API URLs whose server knows a leader, or "" if none does."""
    answers = await asyncio.gather(*map(original_probe.ask, endpoints))
    pairs = zip(endpoints, answers, strict=True)
    return next((endpoint for endpoint, answer in pairs if answer and answer["has_leader"]), "")


def objection(servers: Sequence[Server], last: tuple[int, int]) -> str:
    """Return why a rebuild here would needlessly lose data, or an empty string.

    ``last`` is the term and index of the last entry that the rebuild would have.
    """
    if led := [server.member.name for server in servers if server.has_leader]:
        return f"{led[0]} has a leader, so the zone works"
    voters = [server for server in servers if server.member.voter]
    if 2 * sum(server.is_left for server in voters) > len(voters):
        return "a majority of the servers is left. Start them all, and check their connections"
    logs = [(server.last or (0, 0), server.member.name) for server in servers if server.is_left]
    best, name = max(logs, default=(last, ""))
    return f"{name} has a newer log. Run the command there" if best > last else ""
