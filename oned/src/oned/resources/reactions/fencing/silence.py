"""Decides from one leader's connections whether an unresponsive ("silent") host may be fenced.

To fence a host is to power it off or cut it off from storage. Fencing is suspended when most hosts
of a cluster fall silent together, because the network is then the likely cause.

A host is *untried* until this leader's first connection to it has succeeded or failed. Its silence
is confirmed once a new connection has failed too.
"""

from collections.abc import Collection

WINDOW_SECONDS = 60.0
"""Hosts that fall silent within this time are taken to have a common cause."""

CALM_SECONDS = 30.0
"""How long fencing stays suspended after such an outage, while hosts reconnect one by one."""


class Silence:
    """The hosts that do not answer.

    Attributes:
        since: the monotonic time at which each lost its connection.
        confirmed: those that have also failed to accept a new one.
        untried: those from which this leader has had neither an answer nor a failure yet.
    """

    def __init__(self, delay_seconds: float) -> None:
        """Start with no silent hosts. A host must be silent for ``delay_seconds`` to be fenced."""
        self.since: dict[int, float] = {}
        self.confirmed: set[int] = set()
        self.untried: set[int] = set()
        self._undecided: set[int] = set()
        self._delay_seconds = delay_seconds
        self._suspended_until: dict[int, float] = {}

    def note(self, oid: int, now: float, *, is_confirmed: bool) -> None:
        """Record that a host is silent, since ``now`` unless it already was.

        ``is_confirmed`` says that a new connection has failed too.
        """
        self.since.setdefault(oid, now)
        self.untried.discard(oid)
        if is_confirmed:
            self.confirmed.add(oid)

    def end(self, oid: int) -> None:
        """Stop counting a host as silent or untried."""
        self.since.pop(oid, None)
        self.confirmed.discard(oid)
        self.untried.discard(oid)

    def review(self, cluster: int, members: Collection[int], now: float) -> None:
        """Suspend fencing in ``cluster`` if most of its hosts, and at least two, fell silent
        together.

        ``members`` are the IDs of its hosts. The suspension lasts ``CALM_SECONDS`` from ``now``.
        Fencing also waits while the untried hosts could still make up that majority.
        """
        times = sorted(self.since[oid] for oid in members if oid in self.since)
        needed = max(2, len(members) // 2 + 1)
        if len(times) < needed <= len(times) + len(self.untried.intersection(members)):
            self._undecided.add(cluster)
        else:
            self._undecided.discard(cluster)
        spans = zip(times, times[needed - 1 :], strict=False)
        if any(last - first <= WINDOW_SECONDS for first, last in spans):
            self._suspended_until[cluster] = now + CALM_SECONDS

    def is_suspended(self, cluster: int, now: float) -> bool:
        return now < self._suspended_until.get(cluster, now)

    def may_fence(self, oid: int, cluster: int, now: float) -> bool:
        """Return True if a host's silence is confirmed and long enough, and its cluster allows
        fencing.
        """
        is_overdue = oid in self.confirmed and now >= self.since[oid] + self._delay_seconds
        return is_overdue and cluster not in self._undecided and not self.is_suspended(cluster, now)
