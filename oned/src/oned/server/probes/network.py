"""Finds a server that has a link, but is cut off from the floating IP's network behind it.

It hears no peer's beacon there, while a majority hear each other. Since a network may filter the
beacons, questions for the floating IP itself must also go unanswered.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from oned.fitness.impairments import ADDRESS, Finding, listed
from oned.fitness.probe import Probe
from oned.leader_hooks.addresses import Floating
from oned.leader_hooks.beacon import TOKEN_BYTES, Beacon
from oned.leader_hooks.interfaces import Interfaces
from oned.leader_hooks.runner import HookRunner

BEACON_SECONDS = 0.4
SILENT_ROUNDS = 4
"""A peer is no longer heard after this many rounds without its beacon."""

QUESTIONS = 2
"""This many questions in a row must go unanswered."""

WARM_UP_SECONDS = 3.0
"""How long it takes until the peers' facts mention a server that has begun to send."""


@dataclass(frozen=True, slots=True)
class View:
    """What a server notices on the network of one floating IP.

    Attributes:
        token: that of its own beacon.
        is_unanswered: it asks who has the floating IP, and nobody answers.
    """

    token: bytes
    hears: tuple[bytes, ...] = ()
    is_unanswered: bool = False

    def meets(self, other: View) -> bool:
        return other.token in self.hears and self.token in other.hears


def witnesses(own: View, peers: Mapping[str, View], *, leads: bool) -> list[str]:
    """Return the majority that this server is cut off from, if there is one."""
    connected = {name: it for name, it in peers.items() if any(map(it.meets, peers.values()))}
    if any(map(own.meets, peers.values())) or 2 * len(connected) <= len(peers) + 1:
        return []
    asking = connected.values() if leads else [own]
    return list(connected) if all(it.is_unanswered for it in asking) else []


@dataclass(slots=True)
class _Watch:
    """The state for one floating IP. ``silent`` counts the rounds since each token was heard."""

    since: float | None = None
    silent: dict[bytes, int] = field(default_factory=dict)
    misses_a_peer: bool = False
    unanswered: int = 0


class Network(Probe[dict[str, View]]):
    """Shares a view for each floating IP."""

    name = "network"
    shares = dict[str, View]

    def __init__(self, hooks: HookRunner, leads: Callable[[], bool]) -> None:
        self._hooks, self._leads = hooks, leads
        self._token = secrets.token_bytes(TOKEN_BYTES)
        self._watches = {it: _Watch() for it in hooks.addresses or ()}
        self._interfaces = Interfaces()
        self._has_peers = False

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            for floating, watch in self._watches.items():
                tasks.create_task(self._listen(floating, watch))
                tasks.create_task(self._ask(floating, watch))

    async def _listen(self, floating: Floating, watch: _Watch) -> None:
        beacon = Beacon(floating.interface, self._token)
        try:
            while True:
                is_on = self._has_peers and not self._hooks.is_suspended
                heard = await self._interfaces.run(beacon.exchange) if is_on else None
                older = {it: n + 1 for it, n in watch.silent.items() if n + 1 < SILENT_ROUNDS}
                watch.silent = older | dict.fromkeys((heard or set()) - {self._token}, 0)
                watch.since = None if heard is None else watch.since or time.monotonic()
                await asyncio.sleep(BEACON_SECONDS)
        finally:
            await self._interfaces.run(beacon.close)

    async def _ask(self, floating: Floating, watch: _Watch) -> None:
        while True:
            if watch.misses_a_peer and watch.since is not None and not self._leads():
                is_answered = bool(await self._interfaces.others(floating))
                watch.unanswered = 0 if is_answered else watch.unanswered + 1
            else:
                watch.unanswered = 0
            await asyncio.sleep(BEACON_SECONDS / 2)

    def facts(self) -> dict[str, View] | None:
        views = {
            str(floating.address.ip): View(self._token, (*it.silent,), it.unanswered >= QUESTIONS)
            for floating, it in self._watches.items()
            if it.since is not None
        }
        return views if self._watches else None

    def judge(self, peers: Mapping[str, dict[str, View]]) -> Iterator[Finding]:
        self._has_peers, views, details = bool(peers), self.facts() or {}, []
        for floating, watch in self._watches.items():
            if watch.since is None:
                continue
            ip = str(floating.address.ip)
            theirs = {name: it[ip] for name, it in peers.items() if ip in it}
            is_split = not all(map(views[ip].meets, theirs.values()))
            watch.misses_a_peer = is_split and any(it.hears for it in theirs.values())
            is_warm = time.monotonic() - watch.since >= WARM_UP_SECONDS
            if is_warm and (others := witnesses(views[ip], theirs, leads=self._leads())):
                details.append(
                    f"has a link on {floating.interface}, but does not reach the network of the"
                    f" floating IP {ip}, in which {listed(others)} reach each other"
                )
        return map(ADDRESS.found, details[:1])
