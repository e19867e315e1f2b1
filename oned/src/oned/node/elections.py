"""The leaders that this server has seen since it started, for the console's timeline."""

from collections import deque

from oned.raft.types import NO_SERVER, ServerId, Term

KEPT = 20


class Elections:
    """Remembers the last few elections, and whether this server has ever followed another."""

    def __init__(self) -> None:
        self._seen: deque[tuple[Term, ServerId, float, bool]] = deque(maxlen=KEPT)
        self.has_followed = False

    def note(self, term: Term, leader: ServerId, now: float, *, is_own: bool) -> None:
        """Record the leader of a new term. ``is_own`` means that this server is that leader."""
        if leader == NO_SERVER:
            return
        if self._seen and term < self._seen[-1][0]:  # The zone was restored from a backup.
            self._seen.clear()
        if not self._seen or self._seen[-1][0] != term:
            self._seen.append((term, leader, now, is_own or bool(self._seen)))
            self.has_followed |= not is_own

    def former_leader(self) -> ServerId:
        """Return the leader before the last one, or ``NO_SERVER`` if this server has seen none."""
        return self._seen[-2][1] if len(self._seen) > 1 else NO_SERVER

    def age(self, now: float) -> float:
        """Return for how many seconds this server has known of the last leader; 0 without one."""
        return now - self._seen[-1][2] if self._seen else 0.0

    def report(self, now: float) -> dict[str, object]:
        """Return the recorded elections, each with its term, leader and age.

        The first one's age may be inexact, because it may predate this server's start.
        """
        return {
            "elections": [
                {"term": term, "leader_id": leader, "age_seconds": now - at, "is_exact": is_exact}
                for term, leader, at, is_exact in self._seen
            ]
        }
