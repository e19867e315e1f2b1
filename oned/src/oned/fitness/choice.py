"""Decides whether the leader hands over, to whom, and who campaigns last."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from oned.fitness.impairments import Finding, Severity, cause, impairing
from oned.raft.timing import NOT_YET
from oned.raft.types import ServerId

SETTLE_SECONDS = 1.9
"""How long a server must have been fitter than the leader: three assessments in a row."""

WARM_UP_SECONDS = 4.0
"""A server that has just started looks fit, because its probes have found nothing yet."""

TRANSFERS_MAX = 3
WINDOW_SECONDS = 600.0
"""The zone attempts at most ``TRANSFERS_MAX`` automatic transfers for one cause in this time."""

EVERYTHING = "all"
"""Stands for all impairments in ``despite``."""


class Attempt(NamedTuple):
    """An automatic transfer, and the causes of all the impairments that the leader had."""

    at: float
    causes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Rival:
    """Another voter.

    Attributes:
        findings: None if its fitness is unknown.
        is_ready: it has caught up, answers, and has contact with a majority.
        troubled_at: when it was last impaired, or failed to take over.
    """

    server_id: ServerId
    findings: Sequence[Finding] | None
    is_ready: bool = True
    uptime: float = WARM_UP_SECONDS
    troubled_at: float = NOT_YET


@dataclass(frozen=True, slots=True)
class Situation:
    """What the leader knows.

    Attributes:
        despite: its impairments that an administrator has accepted.
        transfers: those of the whole zone.
        fitter_since: from the previous choice.
    """

    now: float
    findings: Sequence[Finding]
    rivals: Sequence[Rival]
    is_automatic: bool = True
    despite: Collection[str] = ()
    transfers: Collection[Attempt] = ()
    fitter_since: Mapping[ServerId, float] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Choice:
    """The successor, or why an impaired leader stays. A fit leader gets neither."""

    to: ServerId | None = None
    stays: str = ""
    fitter_since: Mapping[ServerId, float] = field(default_factory=dict)


def choose(situation: Situation) -> Choice:
    """Decide on an automatic transfer."""
    now = situation.now
    despite = situation.despite
    if not (own := impairing(situation.findings)):
        return Choice()
    if not (own := [it for it in own if it.name not in despite and EVERYTHING not in despite]):
        return Choice(stays="an administrator keeps it, until 'onezone server-release'")
    if not situation.is_automatic:
        return Choice(stays="automatic transfers are turned off by RAFT/AUTO_TRANSFER")
    waits = {it: _seconds_until_allowed(cause(it), situation) for it in own}
    if not (own := [it for it in own if not waits[it]]):
        reason = f"the leader has moved {TRANSFERS_MAX} times in ten minutes for that"
        return Choice(stays=f"{reason}, and may move again in {min(waits.values()):.0f} s")
    fitter = [
        it
        for it in situation.rivals
        if it.findings is not None and it.uptime >= WARM_UP_SECONDS and is_fitter(it.findings, own)
    ]
    since = {it.server_id: situation.fitter_since.get(it.server_id, now) for it in fitter}
    if not fitter:
        return Choice(stays="no other server is known to be fitter")
    settled = [it for it in fitter if it.is_ready and now - since[it.server_id] >= SETTLE_SECONDS]
    if not settled:
        return Choice(None, "a fitter server is not ready to take over yet", since)
    return Choice(min(settled, key=lambda it: (rank(it), it.troubled_at, it.server_id)).server_id)


def _seconds_until_allowed(why: str, situation: Situation) -> float:
    times = sorted(it.at for it in situation.transfers if why in it.causes)
    if len(times) < TRANSFERS_MAX:
        return 0.0
    return max(times[-TRANSFERS_MAX] + WINDOW_SECONDS - situation.now, 0.0)


def is_fitter(these: Iterable[Finding], those: Iterable[Finding]) -> bool:
    """Whether moving the leader to a server with ``these`` is clearly a gain.

    It is if the worst impairment becomes less severe, or if one goes away and none is added.
    Trading one impairment for another is not worth a transfer.
    """
    these = impairing(these)
    those = impairing(those)
    if _worst(these) != _worst(those):
        return _worst(these) < _worst(those)
    return {it.name for it in these} < {it.name for it in those}


def rank(rival: Rival) -> tuple[int, int]:
    """Order successors: the fit ones first, then those of unknown fitness, then the impaired."""
    found = impairing(rival.findings or ())
    if not found and (rival.findings is None or rival.uptime < WARM_UP_SECONDS):
        return Severity.NOTICE, 1
    return _worst(found), len(found)


def campaigns_last(findings: Sequence[Finding], rivals: Iterable[Rival]) -> bool:
    """Whether a server should leave an election to one of ``rivals``, if that one can win it."""
    return bool(impairing(findings)) and any(
        it.findings is None or is_fitter(it.findings, findings) for it in rivals if it.is_ready
    )


def _worst(findings: Iterable[Finding]) -> int:
    return max((it.severity for it in findings), default=Severity.NOTICE)
