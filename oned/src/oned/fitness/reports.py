"""Defines the fitness report that a server sends its peers each second, outside the Raft log."""

from dataclasses import dataclass, field

from oned.fitness.impairments import Finding
from oned.fitness.problems import Concern
from oned.fitness.zone_time import Memory

INTERVAL_SECONDS = 1.0
FRESH_SECONDS = 3.5
"""The age at which a report expires."""


@dataclass(frozen=True, slots=True)
class PastTransfer:
    """An attempt at an automatic transfer. All servers pass it on, so that each leader knows it.

    Attributes:
        key: identifies it in the zone.
    """

    key: str
    age_seconds: float
    causes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Timing:
    """The readings from which the receiver derives the round trip, and the sender's date.

    Attributes:
        sent: the sender's monotonic clock.
        wall: the sender's own wall clock.
        echo: ``sent`` of the last report from the receiver, if there was one.
        held: the seconds since that report arrived.
        belief: the sender's estimate of the zone's time.
    """

    sent: float
    wall: float
    echo: float | None = None
    held: float = 0.0
    belief: Memory | None = None


@dataclass(frozen=True, slots=True)
class FitnessReport:
    """A server's verdict on itself, and the facts that its peers need for theirs.

    Attributes:
        uptime: the seconds for which its probes have run.
        hears: the peers from which it has a fresh report.
        facts: MessagePack, by the name of the probe.
        leads: whether it is the leader. A peer whose database has failed cannot learn that
            from Raft.
        stays: why it still leads although it is impaired; else empty.
        problems: what it has found beside impairments.
        auto_transfer: its ``RAFT/AUTO_TRANSFER``.
        can_write: whether its disk takes votes and entries.
    """

    timing: Timing
    uptime: float = 0.0
    findings: tuple[Finding, ...] = ()
    hears: tuple[str, ...] = ()
    facts: dict[str, bytes] = field(default_factory=dict)
    transfers: tuple[PastTransfer, ...] = ()
    stays: str = ""
    problems: tuple[Concern, ...] = ()
    auto_transfer: bool = True
    leads: bool = False
    can_write: bool = True
