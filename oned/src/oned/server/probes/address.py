"""Finds out whether this server could hold the zone's address."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from oned.fitness.impairments import ADDRESS, Finding, listed
from oned.leader_hooks.runner import HookRunner
from oned.server.probes.repeated import FAILURES, Repeated

WITNESS_SECONDS = 10.0
"""How long a failing leader waits for its peers to try the API server."""


@dataclass(frozen=True, slots=True)
class Facts:
    """What a server tells its peers about its leader hook.

    Attributes:
        addresses: its floating IPs; None if it has no leader hook.
        doubt: identifies its present run of failures, if it asks its peers to try, too.
        passed: the peers' doubts that it knew of before its last check, which succeeded.
    """

    addresses: tuple[str, ...] | None = None
    failing: tuple[str, ...] = ()
    doubt: str = ""
    passed: tuple[str, ...] = ()
    leads: bool = False


class Address(Repeated[Facts]):
    """Rehearses the leader hook.

    Followers ask Kubernetes' API server only now and then, so their last success says nothing about
    an outage that the leader has just met. A leader therefore reports its failure only when each
    peer has tried since, and has failed or passed.
    """

    name = "address"
    shares = Facts
    impairment = ADDRESS
    pause_seconds = 0.5
    leader_failures = FAILURES  # clients are waiting

    def __init__(
        self,
        hooks: HookRunner,
        leads: Callable[[], bool],
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        super().__init__(leads, now)
        self._hooks = hooks
        if hooks.addresses is None:
            self.pause_seconds = WITNESS_SECONDS  # There is no leader hook to rehearse.
        self._doubt = ""
        self._doubted_at = 0.0
        self._asked: set[str] = set()
        self._passed: set[str] = set()

    async def check(self) -> Mapping[str, str]:
        asked = self._asked
        obstacle = await self._hooks.obstacle(afresh=not asked <= self._passed)
        self._passed = set() if obstacle else asked
        if not obstacle or not self._hooks.writes_route or not self.leads():
            self._doubt = ""
        elif not self._doubt:
            self._doubt, self._doubted_at = secrets.token_hex(4), self.now()
        return {"hook": obstacle} if obstacle else {}

    def facts(self) -> Facts:
        addresses = self._hooks.addresses
        ips = None if addresses is None else tuple(str(it.address.ip) for it in addresses)
        return Facts(ips, self.failing, self._doubt, tuple(self._passed), self.leads())

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        self._asked = {it.doubt for it in peers.values() if it.doubt}
        if not self._asked <= self._passed and not self.failing:
            self.hurry()
        if any(peer.leads and peer.failing for peer in peers.values()):
            # Or else a hook that fails everywhere would move the leader every ten minutes.
            self._hooks.prolong_failure()
        if self._hooks.is_suspended or self._awaits(peers):
            return
        if lack := _lack(self.facts(), peers):
            yield ADDRESS.found(lack)
        else:
            yield from self.findings([it.failing for it in peers.values()])

    def _awaits(self, peers: Mapping[str, Facts]) -> bool:
        return (
            bool(self._doubt)
            and self.now() - self._doubted_at < WITNESS_SECONDS
            and not all(it.failing or self._doubt in it.passed for it in peers.values())
        )


def _lack(own: Facts, peers: Mapping[str, Facts]) -> str:
    """Say what the leader hook of a peer has, and this server's lacks."""
    hooks = {name: set(it.addresses) for name, it in peers.items() if it.addresses is not None}
    if own.addresses is None:
        return f"has no RAFT_LEADER_HOOK, unlike {listed(hooks)}" if hooks else ""
    for name, theirs in hooks.items():
        # A hook with no or other addresses may move the zone's address in its own way.
        if own.addresses and set(own.addresses) < theirs:
            lacking = listed(theirs - set(own.addresses))
            return f"lacks {lacking} in its RAFT_LEADER_HOOK, unlike {name}"
    return ""
