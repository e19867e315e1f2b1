"""Decides whether the leader hands over, to whom, and who campaigns last."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from oned.fitness.impairments import Finding, Severity, impairing
from oned.raft.timing import NOT_YET
from oned.raft.types import ServerId

SETTLE_SECONDS = 1.9
"""How long a server must have been fitter than the leader: three assessments in a row."""

WARM_UP_SECONDS = 4.0
"""A server that has just started looks fit, because its probes have found nothing yet."""

TRANSFERS_MAX = 3
WINDOW_SECONDS = 600.0
"""The zone attempts at most ``TRANSFERS_MAX`` automatic transfers in this time."""

EVERYTHING = "all"
"""Stands for all impairments in ``despite``."""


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
        transfers: when the zone attempted automatic transfers.
        fitter_since: from the previous choice.
    """

    now: float
    findings: Sequence[Finding]
    rivals: Sequence[Rival]
    is_automatic: bool = True
    despite: Collection[str] = ()
    transfers: Collection[float] = ()
    fitter_since: Mapping[ServerId, float] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Choice:
    """The successor, or why an impaired leader stays. A fit leader gets neither."""

    to: ServerId | None = None
    stays: str = ""
    fitter_since: Mapping[ServerId, float] = field(default_factory=dict)


def choose(situation: Situation) -> Choice:
    """Decide on an automatic transfer."""
    now, despite = situation.now, situation.despite
    if not (own := impairing(situation.findings)):
        return Choice()
    if not (own := [it for it in own if it.name not in despite and EVERYTHING not in despite]):
        return Choice(stays="an administrator keeps it, until 'onezone server-release'")
    if not situation.is_automatic:
        return Choice(stays="automatic transfers are turned off by RAFT/AUTO_TRANSFER")
    fitter = [
        it
        for it in situation.rivals
        if it.findings is not None and it.uptime >= WARM_UP_SECONDS and is_fitter(it.findings, own)
    ]
    since = {it.server_id: situation.fitter_since.get(it.server_id, now) for it in fitter}
    if not fitter:
        return Choice(stays="no other server is known to be fitter")
    recent = sorted(at for at in situation.transfers if now - at < WINDOW_SECONDS)
    if len(recent) >= TRANSFERS_MAX:
        wait = recent[-TRANSFERS_MAX] + WINDOW_SECONDS - now
        reason = f"the leader has moved {TRANSFERS_MAX} times in ten minutes"
        return Choice(None, f"{reason}, and may move again in {wait:.0f} s", since)
    settled = [it for it in fitter if it.is_ready and now - since[it.server_id] >= SETTLE_SECONDS]
    if not settled:
        return Choice(None, "a fitter server is not ready to take over yet", since)
    return Choice(min(settled, key=lambda it: (rank(it), it.troubled_at, it.server_id)).server_id)


def is_fitter(these: Iterable[Finding], those: Iterable[Finding]) -> bool:
    """Whether moving the leader to a server with ``these`` is clearly a gain.

    It is if the worst impairment becomes less severe, or if one goes away and none is added.
    Trading one impairment for another is not worth a transfer.
    """
    these, those = impairing(these), impairing(those)
    if _worst(these) != _worst(those):
        return _worst(these) < _worst(those)
    return {it.name for it in these} < {it.name for it in those}


def rank(rival: Rival) -> tuple[int, int]:
    """Order successors: the fit ones first, then those of unknown fitness, then the impaired."""
    if rival.findings is None:
        return Severity.NOTICE, 1
    found = impairing(rival.findings)
    return _worst(found), len(found)


def campaigns_last(findings: Sequence[Finding], rivals: Iterable[Rival]) -> bool:
    """Whether a server should leave an election to one of ``rivals``, if that one can win it."""
    return bool(impairing(findings)) and any(
        it.findings is None or is_fitter(it.findings, findings) for it in rivals if it.is_ready
    )


def _worst(findings: Iterable[Finding]) -> int:
    return max((it.severity for it in findings), default=Severity.NOTICE)
