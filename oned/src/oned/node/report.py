"""Reports a node's state to the API and to ``/status``."""

from collections.abc import Callable, Iterator
from typing import Any

from oned import __version__
from oned.model import activation, takeover
from oned.model.accounts import protection
from oned.model.tables import backup_report
from oned.node.corruption import CorruptionCheck
from oned.node.levels import Levels
from oned.node.membership import Membership
from oned.node.removal import Removal
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus
from oned.node.settings import Observers
from oned.node.snapshots import Snapshots
from oned.raft.types import Follower, RaftStatus, ServerId


class Report:
    """A read-only view of the parts of a node."""

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        *,
        membership: Membership,
        removal: Removal,
        corruption: CorruptionCheck,
        snapshots: Snapshots,
        levels: Levels,
        observers: Observers,
        name: str,
        now: Callable[[], float],
    ) -> None:
        self._replica = replica
        self._status = status
        self._membership = membership
        self._removal = removal
        self._corruption = corruption
        self._snapshots = snapshots
        self._levels = levels
        self._observers = observers
        self._name = name
        self._now = now

    def serves(self) -> bool:
        """Whether this server may answer from its tables."""
        core = self._replica.core
        status = self._status
        # A leader with a stuck disk still leads only if no other server could do better.
        is_usable = status.trouble is None and (core.is_leading or not status.is_stuck)
        return core.serving and is_usable and not self._removal.is_removed

    def of_raft(self) -> RaftStatus:
        """Return this server's Raft role, term, log indexes and members."""
        core = self._replica.core
        return RaftStatus(
            server_id=core.server_id,
            role=core.role,
            term=core.term,
            voted_for=core.voted_for,
            leader_id=core.leader_id,
            commit_index=core.commit,
            applied_index=core.applied,
            last_index=core.log.last_index,
            last_term=core.log.last_term,
            serving=self.serves(),
            configuration=core.configuration,
            disk_delay=0.0 if self._status.is_stuck else core.disk_delay,
            is_stalled=self._status.is_stalled,
        )

    def of_troubles(self) -> Iterator[str]:
        """Yield problems of this server or its peers, as phrases to follow the server's name."""
        database = self._status.database
        if database == "stuck":
            yield "waits for its disk: its database is stuck"
        elif database != "ok":
            yield f"takes no part in the zone: its database is {database}"
        yield from self.of_conflicts()

    def of_conflicts(self) -> Iterator[str]:
        """Yield the troubles other than this server's database: peers' data and floating IPs."""
        for member in self._replica.core.configuration.members:
            refused = self._membership.refused(member)
            if refused:
                yield f"refuses the data of {member.name}: {refused}"
        if self._corruption.disagreement:
            yield f"reports: {self._corruption.disagreement}"
        yield from self._observers.troubles()

    def of_follower(self, server_id: ServerId) -> Follower | None:
        """Return a follower's lag in entries, and the seconds since its last reply.

        Return None if the follower is unknown, or this server does not lead.
        """
        core = self._replica.core
        progress = core.leadership.progress.get(server_id) if core.leadership else None
        if progress is None:
            return None
        last_reply = progress.last_reply
        silence = None if last_reply is None else self._now() - last_reply
        return Follower(core.log.last_index - progress.match, silence)

    def of_all(self) -> dict[str, Any]:
        """Return the Raft and database fields of ``/status``: see docs/reference/admin-api.md."""
        core = self._replica.core
        state = self._replica.store.state
        now = self._now()
        database = self._status.database
        staleness = core.staleness(now)
        serves = self.serves()
        return {
            "version": __version__,
            "zone_uuid": state.zone_uuid,
            "server_id": core.server_id,
            "name": self._name,
            "disk": state.disk,
            "state": core.role.name.lower(),
            "term": core.term,
            "voted_for": core.voted_for,
            "leader_id": core.leader_id,
            "commit": core.commit,
            "applied": core.applied,
            "log_index": core.log.last_index,
            "log_term": core.log.last_term,
            "log_base": core.log.base_index,
            "serving": serves,
            "removed": self._removal.is_removed,
            "database": database,
            "databases_differ": self._corruption.disagreement,
            "initialised": core.initialised,
            "configuration_committed": not core.change_pending,
            "staleness_seconds": None if staleness is None else round(staleness, 3),
            "snapshots": self._snapshots.report(now),
            "level": self._levels.report(serves=serves),
            "activation": activation.phase(self._replica.store).value if serves else None,
            "activation_advice": activation.advice(self._replica.store) if serves else "",
            "credentials": protection.state(self._replica.store).value if serves else None,
            "takeover": takeover.advice(self._replica.store) if serves else "",
            "backup": backup_report.read(self._replica.store)._asdict() if serves else None,
            "members": self._membership.report(now),
        }
