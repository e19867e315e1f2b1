"""The state of one server's Raft core. The other modules have the logic that changes it.

A server is *initialised* once its database holds the zone's data.
"""

from collections.abc import Callable

from oned.raft.leader_state import Leadership
from oned.raft.log import Log
from oned.raft.messages import Message
from oned.raft.reads import Reads
from oned.raft.timing import NEVER, NOT_YET, Options
from oned.raft.types import NO_SERVER, Configuration, Disk, HardState, Index, Role, ServerId
from oned.raft.writes import Writes

SYNCS_IN_A_ROW = 3
"""The syncs that an election or a transfer waits for: one in progress, and two of its own."""


class State:
    """A server's Raft state, and the properties that follow directly from it.

    Args:
        server_id: this server's id; ``NO_SERVER`` for a solo server.
        initialised: False for a database that holds no zone yet: it neither votes nor campaigns,
            and waits for a leader's snapshot.
        solo: OpenNebula's mode without high availability: one server, and no elections.
        random: numbers in [0, 1), for election timeouts.

    Attributes:
        leadership: the leader's state; None on other servers.
        writes: what is durable, and what is still to be written.
        outbox: messages that need not wait for a write.
        last_contact: when a leader was last heard.
        promised_until: until then, it votes for no other candidate, because of that leader's lease.
        promised_round: the leader's round from which that promise counts.
        hurried_until: until then, election timeouts are short, because the leader is gone.
        election_deadline: when it campaigns, unless it hears a leader first.
        granted: the servers that have granted their vote, or their pre-vote if ``pre_campaign``.
        by_transfer: whether the leader asked for this campaign.
        campaigns_last: set by the driver, to leave elections to other voters if they can win them.
        disk: set by the driver, to how long this server has been waiting for its disk.
        sync_seconds: set by the driver, to how long a majority needs for a sync; 0 if it is quick.
        awaits_votes: it has voted in an election that may still be won.
    """

    def __init__(
        self,
        *,
        server_id: ServerId,
        hard_state: HardState,
        log: Log,
        applied: Index,
        initialised: bool,
        solo: bool,
        options: Options,
        random: Callable[[], float],
        now: float,
    ) -> None:
        """Start as a follower, or as a solo server, from the stored term, vote and log.

        ``applied`` is the last applied index. For one election timeout, the server refuses other
        candidates, because it may have promised that to a leader before its restart.
        """
        self.server_id = server_id
        self.term = hard_state.term
        self.voted_for = hard_state.voted_for
        self.log = log
        self.initialised = initialised
        self.options = options
        self.role = Role.SOLO if solo else Role.FOLLOWER
        self.leader_id = NO_SERVER
        self.commit = applied
        self.applied = applied
        self.leadership: Leadership | None = None
        self.reads = Reads(random)
        self.random = random
        self.writes = Writes(hard_state, log.last_index)
        # A restarted voter may have promised a leader not to vote; it keeps the promise.
        self.last_contact = now
        self.promised_until = now + options.election_timeout
        self.promised_round = 0
        self.hurried_until = NOT_YET
        self.election_deadline = NEVER
        self.pre_campaign = False
        self.by_transfer = False
        self.campaigns_last = False
        self.disk = Disk.QUICK
        self.sync_seconds = 0.0
        self.awaits_votes = False
        self.granted: set[ServerId] = set()
        self.outbox: list[Message] = []
        self.wait_for_leader(now)

    @property
    def configuration(self) -> Configuration:
        """The newest list of members in the log, whether or not it is committed."""
        return self.log.configuration

    @property
    def voters(self) -> frozenset[ServerId]:
        """The IDs of the voting members; only this server's in solo mode."""
        return (
            frozenset((self.server_id,))
            if self.role is Role.SOLO
            else self.log.configuration.voters
        )

    @property
    def is_leading(self) -> bool:
        """Whether writes may be proposed here: as leader, or solo."""
        return self.leadership is not None or self.role is Role.SOLO

    @property
    def serving(self) -> bool:
        """Whether this server may serve API calls.

        A solo server always may, and a candidate never. A follower must be initialised and know its
        leader. A leader must have applied the empty entry that begins its term, so that its tables
        are complete (paper, section 8).
        """
        if self.role is Role.LEADER:
            assert self.leadership is not None
            return self.applied >= self.leadership.term_start
        return self.role is Role.SOLO or (
            self.role is Role.FOLLOWER and self.leader_id != NO_SERVER and self.initialised
        )

    @property
    def change_pending(self) -> bool:
        """Whether the newest configuration is not committed yet."""
        return self.log.configuration_index > self.commit

    @property
    def may_campaign(self) -> bool:
        """Whether this server may start an election: it is an initialised voter, and does not lead.

        Any configuration entry can change this.
        """
        return (
            self.initialised
            and self.role in (Role.FOLLOWER, Role.CANDIDATE)
            and self.server_id in self.log.configuration.voters
        )

    @property
    def disk_delay(self) -> float:
        """The seconds by which slow disks prolong an election or a transfer."""
        return SYNCS_IN_A_ROW * self.sync_seconds

    @property
    def campaign_at(self) -> float:
        """The time at which to start an election: ``election_deadline``, possibly extended.

        If this server has voted in an election that may still be won, ``disk_delay`` is added, so
        that slow disks can store the votes.
        """
        return self.election_deadline + (self.disk_delay if self.awaits_votes else 0.0)

    def is_bound(self, now: float) -> bool:
        """Return True if this server must refuse candidates because a leader may still be active.

        That is so while it leads, and for a short time after a leader's message or its own start.
        """
        if self.leadership is not None or now < self.promised_until:
            return True
        return self.hurried_until == NOT_YET and now < self.last_contact + self.options.loyalty

    def wait_for_leader(self, now: float, *, patiently: bool = False) -> None:
        """Restart the election timer with a random timeout.

        The timeout is short for a while after the leader's process was seen to end. ``patiently``
        forces the full timeout and makes ``campaign_at`` add ``disk_delay``, so that an election in
        progress can be won even with slow disks.
        """
        self.awaits_votes = patiently
        hurried = now < self.hurried_until and not patiently
        timeout = self.options.heartbeat if hurried else self.options.election_timeout
        deadline = now + timeout * (1 + self.campaigns_last + self.random())
        self.election_deadline = max(deadline, self.promised_until)

    def commit_to(self, index: Index) -> None:
        """Advance the commit index to ``index``, unless it is already higher."""
        self.commit = max(self.commit, index)
