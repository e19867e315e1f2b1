"""Defines one server's summary of how fit each member of the zone is to lead.

Users see it as ``fitness`` in ``/status``, and through ``one.zone.fitness``.
"""

from dataclasses import dataclass
from enum import StrEnum

from oned.base.advice import Installation
from oned.fitness.impairments import Finding, Severity
from oned.fitness.problems import Concern


class State(StrEnum):
    FIT = "fit"
    IMPAIRED = "impaired"
    UNREACHABLE = "unreachable"


@dataclass(frozen=True, slots=True)
class Shown:
    """A finding, with its severity as a word."""

    name: str
    severity: str
    detail: str
    remedy: str

    @classmethod
    def of(cls, finding: Finding) -> Shown:
        """Convert a finding for display. An unknown severity becomes the nearest known one."""
        severity = Severity(min(max(finding.severity, min(Severity)), max(Severity)))
        return cls(finding.name, severity.name.lower(), finding.detail, finding.remedy)


@dataclass(frozen=True, slots=True)
class Server:
    """A member of the zone.

    Attributes:
        impairments: a fit server may have notices.
        despite: the impairments despite which an administrator keeps it as the leader.
        clock_offset_seconds: how far its clock is ahead of the zone's time, if that is known.
        problems: what it reports beside its impairments, of itself or of the zone.
        auto_transfer: false if it is known to have automatic transfers turned off.
        hears: the servers with which it has contact, if that is known.
        can_write: whether its disk takes votes and entries, if that is known.
    """

    id: int
    name: str
    voter: bool
    leads: bool
    state: State
    impairments: tuple[Shown, ...] = ()
    despite: tuple[str, ...] = ()
    clock_offset_seconds: float | None = None
    problems: tuple[Concern, ...] = ()
    auto_transfer: bool = True
    hears: tuple[str, ...] | None = None
    can_write: bool | None = None


@dataclass(frozen=True, slots=True)
class Overview:
    """The fitness of all members.

    Attributes:
        server: the name of the server whose view this is.
        auto_transfer: whether it would hand over if it led and were impaired.
        recent_transfers: the zone's automatic transfers in the last ten minutes.
        transfers_made: the automatic transfers that this process has begun.
        leader_stays: why the leader still leads although it is impaired; else empty.
        installation: how it is installed, so that a client can fit its advice too.
    """

    server: str
    servers: tuple[Server, ...] = ()
    auto_transfer: bool = True
    recent_transfers: int = 0
    transfers_made: int = 0
    leader_stays: str = ""
    installation: Installation = Installation()
