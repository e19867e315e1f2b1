"""Logs an error, with the likely cause, while the zone has no leader."""

from typing import NamedTuple

import structlog

from oned.node.connections import Connections
from oned.node.replica import Replica
from oned.raft.types import NO_SERVER

MAX_WAIT = 3
"""Election timeouts to wait before the first error. An election takes one or two."""

AGAIN_SECONDS = 60.0
"""Time between two errors while there is still no leader."""

_log = structlog.get_logger()


class Reach(NamedTuple):
    """Which voters this server has a connection to; it counts itself.

    Attributes:
        emptied: voters that are reachable, but have lost the disk that they were registered with.
    """

    reached: frozenset[str]
    missing: frozenset[str]
    emptied: frozenset[str] = frozenset()

    @property
    def needed(self) -> int:
        """The number of votes that a leader needs."""
        return (len(self.reached) + len(self.missing)) // 2 + 1

    def reason(self) -> str:
        """Why there is no leader, as far as this server can tell."""
        if len(self.reached) < self.needed:
            return "no leader: the majority of the servers cannot be reached"
        if len(self.reached - self.emptied) < self.needed:
            return "no leader: too few servers have the database that they voted with"
        return "no leader: the servers elect none"


class Leaderless:
    """Tracks how long this server has had no leader, and when it last logged that."""

    def __init__(self, replica: Replica, connections: Connections, name: str) -> None:
        self._replica = replica
        self._connections = connections
        self._name = name
        self._since: float | None = None
        self._next = 0.0
        self._told = False

    def note(self, now: float) -> None:
        """On a voter, log that a leader has been missing for a while, and later its return.

        Called in each step.
        """
        core = self._replica.core
        if core.is_leading or core.leader_id != NO_SERVER:
            if self._told and self._since is not None:
                seconds = round(now - self._since, 1)
                _log.info("there is a leader again", leader=core.leader_id, after_seconds=seconds)
            self._since = None
            self._told = False
        elif self._since is None:
            self._since = now
            self._next = now + MAX_WAIT * core.options.election_timeout
        elif now >= self._next and core.server_id in core.voters:
            self._next = now + AGAIN_SECONDS
            self._told = True
            reach = self._reach()
            _log.error(
                reach.reason(),
                seconds=round(now - self._since, 1),
                reached=len(reach.reached),
                needed=reach.needed,
                missing=",".join(sorted(reach.missing)),
                **({"lost_database": ",".join(sorted(reach.emptied))} if reach.emptied else {}),
            )

    def seconds(self, now: float) -> float:
        """Return for how long there has been no leader, or 0."""
        return 0.0 if self._since is None else now - self._since

    def _reach(self) -> Reach:
        """Return which voters are connected, which are not, and which have lost their database."""
        links = self._connections.greeted()
        disks = {link.name: link.hello.disk for link in links if link.hello}
        voters = {m.name: m.disk for m in self._replica.core.configuration.members if m.voter}
        here = {self._name, *disks}
        return Reach(
            reached=frozenset(voters.keys() & here),
            missing=frozenset(voters.keys() - here),
            emptied=frozenset(n for n in voters.keys() & disks if disks[n] != voters[n]),
        )
