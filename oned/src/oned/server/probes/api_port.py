"""Detects a blocked API port, by having the servers connect to each other's.

Followers forward every change to that port of the leader.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

from oned.base.background import until_tick
from oned.fitness.impairments import API_PORT, Finding, listed
from oned.fitness.probe import Probe
from oned.net.resolver import SERVERS
from oned.raft.types import Configuration, Member

INTERVAL_SECONDS = 1.0
"""Between attempts, and the timeout of each."""

RESOLVED_SECONDS = 10.0
"""How long an address is used without a lookup, while its port is open."""

FAILURES = 3
"""This many attempts in a row must fail."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The servers, including itself, whose API port a server can and cannot connect to."""

    open: tuple[str, ...] = ()
    blocked: tuple[str, ...] = ()


def witnesses(name: str, peers: Mapping[str, Facts]) -> list[str]:
    """Return the peers that confirm that the API port of the server ``name`` is blocked.

    Only peers that can connect to some API port count, since the others may be behind a firewall
    themselves. Returns [] unless all of those find the port blocked.
    """
    able = [peer for peer, facts in peers.items() if facts.open]
    return able if all(name in peers[peer].blocked for peer in able) else []


class ApiPort(Probe[Facts]):
    """Connects to the endpoints of this server and of the peers that report. It sends nothing."""

    name = "api_port"
    shares = Facts

    def __init__(self, server: str, configuration: Callable[[], Configuration]) -> None:
        self._server = server
        self._configuration = configuration
        self._peers: set[str] = set()
        self._failures: dict[str, int] = {}

    def facts(self) -> Facts:
        """Return which servers' ports were open at the last attempt, and which keep failing."""
        return Facts(
            tuple(name for name, count in self._failures.items() if not count),
            tuple(name for name, count in self._failures.items() if count >= FAILURES),
        )

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        """Record which peers to test, and yield a finding if they find this server's port
        blocked.
        """
        self._peers = set(peers)
        if others := witnesses(self._server, peers):
            yield API_PORT.found(f"has an API port that {listed(others)} cannot connect to")

    async def run(self) -> None:
        """Connect to the peers' API ports each second, and count the failures in a row.

        This server's own port is tried too while no peer's is open.
        """
        while True:
            wanted = set(self._peers)
            # Its own port only shows that this server can connect at all, as any open port does.
            if wanted and wanted.isdisjoint(self.facts().open):
                wanted.add(self._server)
            members = [it for it in self._configuration().members if it.name in wanted]
            attempts = map(self._is_open, members)
            *results, _ = await asyncio.gather(
                *attempts, asyncio.sleep(until_tick(INTERVAL_SECONDS))
            )
            self._failures = {
                member.name: 0 if is_open else self._failures.get(member.name, 0) + 1
                for member, is_open in zip(members, results, strict=True)
            }

    async def _is_open(self, member: Member) -> bool:
        """Return True if a TCP connection to the member's API port succeeds in time."""
        loop = asyncio.get_running_loop()
        max_age = 0.0 if self._failures.get(member.name) else RESOLVED_SECONDS
        with suppress(OSError, ValueError):
            url = urlsplit(member.endpoint)
            port = url.port or (443 if url.scheme == "https" else 80)
            async with asyncio.timeout(INTERVAL_SECONDS):
                resolved = await SERVERS.resolve(url.hostname or "", max_age=max_age)
            for address in resolved.addresses:
                with suppress(OSError):
                    async with asyncio.timeout(INTERVAL_SECONDS):
                        transport, _ = await loop.create_connection(asyncio.Protocol, address, port)
                    transport.close()
                    return True
        return False
