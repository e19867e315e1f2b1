"""Pure: tells a leader's dead machine from its busy process, sooner than the election timeout.

The kernel of a busy or frozen process acknowledges what it is sent, and a dead machine does not.
So when a heartbeat is overdue, a follower *knocks*: it sends a few bytes on each connection to the
leader. If repeated knocks bring no packet at all, the machine is dead or cut off.

All times are the kernel's, so a follower that wakes late does not mistake its own delay for
silence. A wrong verdict costs a pre-vote, which the servers that hear the leader ignore.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from oned.net.tcp import TcpState
from oned.raft.timing import Options

KNOCKS = 6
"""Unanswered knocks before a verdict, so that a few lost packets cause none."""

LATE_SHARE = 0.05
"""The share of the election timeout by which a heartbeat must be late before the first knock."""

MAX_WAIT_SHARE = 0.15
"""The share of the election timeout that the knocks take at least."""

MAX_WAIT_SECONDS_MIN = 0.1
"""Linux delays an acknowledgement by up to 40 ms even on the fastest network."""

PAUSE_SECONDS_MIN = 0.005
"""The kernel's clock is about this coarse."""


@dataclass(frozen=True, slots=True)
class Suspicion:
    """Knocks that nothing has answered.

    Attributes:
        received: the segments that had arrived on all connections before the first knock.
        since: the silence at the first knock, in seconds.
    """

    received: int
    since: float
    knocks: int


@dataclass(frozen=True, slots=True)
class Verdict:
    """What to do now. After ``pause`` seconds, call ``judge`` again with ``suspicion``."""

    pause: float
    suspicion: Suspicion | None = None
    knock: bool = False
    is_gone: bool = False


def overdue_seconds(options: Options) -> float:
    """The silence after which a follower knocks: 0.2 s by default."""
    return options.heartbeat + LATE_SHARE * options.election_timeout


def max_wait_seconds(options: Options, connections: Sequence[TcpState]) -> float:
    """How long knocks must go unanswered: 0.15 s by default, and longer on a slow network."""
    slowest = max((each.answer_seconds for each in connections), default=0.0)
    return max(MAX_WAIT_SECONDS_MIN, MAX_WAIT_SHARE * options.election_timeout, slowest)


def judge(
    options: Options, connections: Sequence[TcpState], suspicion: Suspicion | None
) -> Verdict:
    """Decide whether to wait, to knock, or to declare the leader's machine dead.

    ``connections`` are all those to the leader; a packet on any of them shows that it is alive.
    ``suspicion`` is that of the previous verdict.
    """
    overdue = overdue_seconds(options)
    silence = min((each.silence for each in connections), default=0.0)
    if silence < overdue:
        return Verdict(max(overdue - silence, PAUSE_SECONDS_MIN))
    received = sum(each.received for each in connections)
    if suspicion is None or suspicion.received != received:
        suspicion = Suspicion(received, silence, knocks=0)
    max_wait = max_wait_seconds(options, connections)
    if suspicion.knocks < KNOCKS:
        knocked = Suspicion(received, suspicion.since, suspicion.knocks + 1)
        return Verdict(max_wait / KNOCKS, knocked, knock=True)
    if (left := suspicion.since + max_wait - silence) > 0:
        return Verdict(max(left, PAUSE_SECONDS_MIN), suspicion)
    return Verdict(overdue, is_gone=any(each.is_owed for each in connections))
