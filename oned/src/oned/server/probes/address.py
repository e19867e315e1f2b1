"""Checks whether this server's leader hook could move the zone's address to this server.

The address is a floating IP, or an EndpointSlice on Kubernetes. A leader that cannot write the
EndpointSlice sends its peers a *failure ID*, which asks them to check too.
"""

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
    """What a server tells its peers about its leader hook. The field names are sent too.

    Attributes:
        addresses: its floating IPs; None if it has no leader hook.
        failing: the names of its current faults.
        doubt: its failure ID while it asks its peers to check too; otherwise "".
        passed: the peers' failure IDs that it had received before its last check, which succeeded.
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
        self._failure_id = ""
        self._failing_since = 0.0
        self._asked: set[str] = set()
        self._passed: set[str] = set()

    async def check(self) -> Mapping[str, str]:
        """Dry-run the leader hook, and return ``{"hook": reason}`` if it would fail, or else {}.

        This also sets or clears this server's failure ID. After a success, the peers' failure IDs
        that arrived before the check are recorded as passed, for the next report to them.
        """
        asked = self._asked
        obstacle = await self._hooks.obstacle(afresh=not asked <= self._passed)
        self._passed = set() if obstacle else asked
        if not obstacle or not self._hooks.writes_route or not self.leads():
            self._failure_id = ""
        elif not self._failure_id:
            self._failure_id = secrets.token_hex(4)
            self._failing_since = self.now()
        return {"hook": obstacle} if obstacle else {}

    def facts(self) -> Facts:
        """Return this server's floating IPs, faults and failure IDs, to send to its peers."""
        addresses = self._hooks.addresses
        ips = None if addresses is None else tuple(str(it.address.ip) for it in addresses)
        return Facts(ips, self.failing, self._failure_id, tuple(self._passed), self.leads())

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        """Yield an ``ADDRESS`` finding if this server's leader hook fails or is incomplete.

        It is incomplete if a peer has a hook or a floating IP that this server lacks. Nothing is
        yielded while hooks are suspended, or while peers have yet to answer this server's failure
        ID.

        A peer's new failure ID triggers an early check. While the leader fails, this server's own
        earlier failure does not expire.
        """
        self._asked = {peer.doubt for peer in peers.values() if peer.doubt}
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
            yield from self.findings([peer.failing for peer in peers.values()])

    def _awaits(self, peers: Mapping[str, Facts]) -> bool:
        """Return True while a peer has not answered this server's failure ID.

        The wait ends after ``WITNESS_SECONDS``.
        """
        return (
            bool(self._failure_id)
            and self.now() - self._failing_since < WITNESS_SECONDS
            and not all(peer.failing or self._failure_id in peer.passed for peer in peers.values())
        )


def _lack(own: Facts, peers: Mapping[str, Facts]) -> str:
    """Return a message if a peer has a leader hook and this server none, or more floating IPs.

    Returns "" otherwise, also if this server's hook has no floating IPs, or different ones.
    """
    hooks = {
        name: set(peer.addresses) for name, peer in peers.items() if peer.addresses is not None
    }
    if own.addresses is None:
        return f"has no RAFT_LEADER_HOOK, unlike {listed(hooks)}" if hooks else ""
    for name, theirs in hooks.items():
        # A hook with no or other addresses may move the zone's address in its own way.
        if own.addresses and set(own.addresses) < theirs:
            lacking = listed(theirs - set(own.addresses))
            return f"lacks {lacking} in its RAFT_LEADER_HOOK, unlike {name}"
    return ""
