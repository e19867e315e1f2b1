"""Raft's basic types: IDs, terms, entries, members and the hard state."""

from dataclasses import dataclass, replace
from enum import Enum, IntEnum
from typing import NamedTuple, NewType

ServerId = NewType("ServerId", int)
"""Id given by ``one.zone.addserver``; never reused within a zone. -1 while unknown or solo."""

Term = NewType("Term", int)
Index = NewType("Index", int)

NO_SERVER = ServerId(-1)


class Reign(NamedTuple):
    """A term as one server knows it. It never repeats, which a term's number can.

    A restored zone continues with the term of its backup. A server that kept running gets a new
    database, and may then lead in a term in which it has led before.
    """

    disk: str
    term: Term


class Role(IntEnum):
    """The states of ``one.zone.raftstatus``, with OpenNebula's numbers."""

    SOLO = 0
    CANDIDATE = 1
    FOLLOWER = 2
    LEADER = 3


@dataclass(frozen=True, slots=True)
class Member:
    """One server of the zone's committed server set.

    Attributes:
        server_id: the zone's id for the server.
        name: the server's name, also in its certificate.
        endpoint: public XML-RPC URL, where followers forward writes to.
        peer_endpoint: ``host:port`` of the server's peer port.
        disk: the ID of the database that this membership is bound to; empty until the member is
            promoted. A server that reports another one has lost its votes and its log.
        voter: False for a learner, which is sent the log but counts in no quorum.
    """

    server_id: ServerId
    name: str
    endpoint: str
    peer_endpoint: str
    disk: str = ""
    voter: bool = False


@dataclass(frozen=True, slots=True)
class Configuration:
    """The members of a zone, ordered by id. It takes effect when appended (Ongaro, 4.1).

    Attributes:
        level: the zone level that they must support to apply the log, see
            ``oned.model.tables.levels``.
    """

    members: tuple[Member, ...] = ()
    level: int = 1

    def get(self, server_id: ServerId) -> Member | None:
        for member in self.members:
            if member.server_id == server_id:
                return member
        return None

    def named(self, name: str) -> Member | None:
        for member in self.members:
            if member.name == name:
                return member
        return None

    @property
    def voters(self) -> frozenset[ServerId]:
        return frozenset([m.server_id for m in self.members if m.voter])

    def with_member(self, member: Member) -> Configuration:
        """This configuration with ``member`` added, or put in place of the one with its id."""
        others = tuple(m for m in self.members if m.server_id != member.server_id)
        return replace(self, members=tuple(sorted((*others, member), key=lambda m: m.server_id)))

    def without(self, server_id: ServerId) -> Configuration:
        """Return a copy of this configuration without the given member."""
        return replace(self, members=tuple(m for m in self.members if m.server_id != server_id))

    def promoted(self, server_id: ServerId, disk: str) -> Configuration:
        """Return a copy in which a member is a voter, bound to the database whose ID is
        ``disk``.
        """
        member = self.get(server_id)
        assert member is not None
        return self.with_member(replace(member, voter=True, disk=disk))

    def demoted(self, server_id: ServerId) -> Configuration:
        """Return a copy in which the member ``server_id`` is a non-voting learner, bound to no
        database.

        This is for a member that has lost its database, and with it its votes and log.
        """
        member = self.get(server_id)
        assert member is not None
        return self.with_member(replace(member, voter=False, disk=""))


@dataclass(frozen=True, slots=True)
class Entry:
    """A log record: opaque data, and the configuration if the record changes it.

    An entry with neither is the no-op that a leader appends when it begins to lead.
    """

    index: Index
    term: Term
    data: bytes = b""
    configuration: Configuration | None = None


type Proposal = tuple[bytes, Configuration | None]
"""The data and configuration of a proposed entry."""


@dataclass(frozen=True, slots=True)
class HardState:
    """The state that must survive a crash: the term, and the vote in it."""

    term: Term = Term(0)
    voted_for: ServerId = NO_SERVER


class Follower(NamedTuple):
    """What a leader knows of another server.

    Attributes:
        lag: how many entries of the leader's log it is not known to hold.
        silence_seconds: the time since its last reply; None if it has not replied in this term.
    """

    lag: int
    silence_seconds: float | None


class Disk(Enum):
    """How long a server has been waiting for its disk."""

    QUICK = "quick"
    SLOW = "slow"
    """Long enough that its replies to heartbeats should not wait as well."""
    STUCK = "stuck"
    """So long that its leader should not count on it."""


class RaftStatus(NamedTuple):
    """A server's view of itself, for ``raftstatus``, metrics and the operator.

    Attributes:
        serving: on a leader, whether its own no-op is applied, so that it may answer
            linearizable reads and writes; on a follower, whether it knows a leader and
            holds an initialised database.
        disk_delay: the seconds that slow disks add to an election or a write; 0 if they are quick.
        is_stalled: it leads, but has completed no change for so long that it takes no more.
        knows_term: false while its Raft core has stopped, so that ``term`` may be an old one.
    """

    server_id: ServerId
    role: Role
    term: Term
    voted_for: ServerId
    leader_id: ServerId
    commit_index: Index
    applied_index: Index
    last_index: Index
    last_term: Term
    serving: bool
    configuration: Configuration
    disk_delay: float = 0.0
    is_stalled: bool = False
    knows_term: bool = True
