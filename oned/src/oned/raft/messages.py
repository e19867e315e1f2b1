"""The Raft messages, independent of their encoding and transport."""

from dataclasses import dataclass

from oned.raft.types import Entry, Index, ServerId, Term


@dataclass(frozen=True, slots=True)
class VoteRequest:
    """Requests a vote, or with ``pre`` a pre-vote (dissertation, 9.6).

    ``transfer`` means that the leader asked for this election, so voters ignore its lease.
    """

    term: Term
    sender: ServerId
    to: ServerId
    last_index: Index
    last_term: Term
    pre: bool = False
    transfer: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply:
    """Answer to a vote request; a granted pre-vote repeats the term that was asked for."""

    term: Term
    sender: ServerId
    to: ServerId
    granted: bool
    pre: bool = False


@dataclass(frozen=True, slots=True)
class AppendRequest:
    """Log entries after ``prev_index``. Without any, it is a heartbeat, with the same log check.

    Because a heartbeat names the entry before it, a follower never moves its commit index past what
    is proven equal to this leader's log.

    Attributes:
        round: the leader's heartbeat counter, which the reply echoes. Reads wait for it.
        answers: the newest of the receiver's questions that ``commit`` answers, see
            ``oned.raft.reads``; 0 for none.
        lease: for how many seconds the receiver must not vote for another candidate, from when it
            first hears of ``round``. 0 means an election timeout.
        promised: the last committed entry on the sender's own disk; ``commit`` can be ahead of it.
            The receiver remembers it, to notice if that disk is rolled back.
    """

    term: Term
    sender: ServerId
    to: ServerId
    prev_index: Index
    prev_term: Term
    entries: tuple[Entry, ...]
    commit: Index
    round: int
    answers: int = 0
    lease: float = 0.0
    promised: Index = Index(0)


@dataclass(frozen=True, slots=True)
class AppendReply:
    """Answer to an append request.

    Attributes:
        success: whether the logs matched at ``prev_index``.
        index: on success the last index that is known equal to the leader's log and durable here;
            on refusal the last index where the logs may agree.
        hint_term: on refusal, the term of the entry at ``index``.
        rejected: on refusal, the ``prev_index`` that was refused. With 0, nothing is refused: the
            reply only confirms ``round``, while the sender waits for its disk.
        asks: a piggybacked read index question, see ``oned.raft.reads``.
        stuck: the sender follows this leader, but its disk does not answer.
    """

    term: Term
    sender: ServerId
    to: ServerId
    success: bool
    index: Index
    round: int
    hint_term: Term = Term(0)
    rejected: Index = Index(0)
    asks: int = 0
    stuck: bool = False


@dataclass(frozen=True, slots=True)
class TimeoutNow:
    """The leader tells its successor to start an election now (dissertation, 3.10)."""

    term: Term
    sender: ServerId
    to: ServerId


@dataclass(frozen=True, slots=True)
class SnapshotOffer:
    """The leader is about to stream a snapshot that ends with the entry at ``index``."""

    term: Term
    sender: ServerId
    to: ServerId
    index: Index


@dataclass(frozen=True, slots=True)
class ReadIndexRequest:
    """A follower asks its leader for the index that a linearizable read must wait for.

    Attributes:
        number: the question, see ``oned.raft.reads``; the reply repeats it.
    """

    term: Term
    sender: ServerId
    to: ServerId
    number: int


@dataclass(frozen=True, slots=True)
class ReadIndexReply:
    """The sender was the leader when it got the question, and had committed at most ``index``."""

    term: Term
    sender: ServerId
    to: ServerId
    number: int
    index: Index


type Message = (
    VoteRequest
    | VoteReply
    | AppendRequest
    | AppendReply
    | TimeoutNow
    | SnapshotOffer
    | ReadIndexRequest
    | ReadIndexReply
)

COUNTED = (VoteReply, AppendReply)
"""Replies that count towards a quorum. They are valid only from a member's registered disk."""

TO_BE_COUNTED = (VoteRequest, AppendRequest, TimeoutNow)
"""The requests that lead to such replies."""
