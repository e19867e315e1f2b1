"""Decides whether the leader transfers leadership, to whom, and who campaigns last.

A *rival* is another voter, and so a possible successor.
"""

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
    """Another voter, as a possible successor.

    Attributes:
        findings: its impairments.
        is_ready: it has caught up, answers, and has contact with a majority.
        troubled_at: when it was last impaired, or failed to take over.
    """

    server_id: ServerId
    findings: Sequence[Finding]
    is_ready: bool = True
    uptime: float = WARM_UP_SECONDS
    troubled_at: float = NOT_YET


@dataclass(frozen=True, slots=True)
class Situation:
    """The leader's input to ``choose``.

    Attributes:
        findings: the leader's own impairments.
        is_automatic: automatic transfers are enabled.
        despite: the names of the leader's impairments that an administrator has accepted.
        transfers: the recent automatic transfers in the whole zone.
        fitter_since: since when each rival has been fitter than the leader, from the previous
            ``Choice``.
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
    """The result of ``choose``. All fields are empty for a fit leader.

    Attributes:
        to: the successor, or None if the leader stays.
        stays: the reason why an impaired leader stays.
        fitter_since: state to pass to the next ``Situation``.
    """

    to: ServerId | None = None
    stays: str = ""
    fitter_since: Mapping[ServerId, float] = field(default_factory=dict)


def choose(situation: Situation) -> Choice:
    """Return the successor of an impaired leader, or the reason why that leader stays.

    The successor is the best rival that is ready and has been fitter for ``SETTLE_SECONDS``. A fit
    leader gets an empty ``Choice``.
    """
    now = situation.now
    despite = situation.despite
    if not (own := impairing(situation.findings)):
        return Choice()
    if not (
        own := [
            finding for finding in own if finding.name not in despite and EVERYTHING not in despite
        ]
    ):
        return Choice(stays="an administrator keeps it, until 'onezone server-release'")
    if not situation.is_automatic:
        return Choice(stays="automatic transfers are turned off by RAFT/AUTO_TRANSFER")
    waits = {finding: _seconds_until_allowed(cause(finding), situation) for finding in own}
    if not (own := [finding for finding in own if not waits[finding]]):
        reason = f"the leader has moved {TRANSFERS_MAX} times in ten minutes for that"
        return Choice(stays=f"{reason}, and may move again in {min(waits.values()):.0f} s")
    fitter = [
        rival
        for rival in situation.rivals
        if rival.uptime >= WARM_UP_SECONDS and is_fitter(rival.findings, own)
    ]
    since = {rival.server_id: situation.fitter_since.get(rival.server_id, now) for rival in fitter}
    if not fitter:
        return Choice(stays="no other server is known to be fitter")
    settled = [
        rival
        for rival in fitter
        if rival.is_ready and now - since[rival.server_id] >= SETTLE_SECONDS
    ]
    if not settled:
        return Choice(None, "a fitter server is not ready to take over yet", since)
    return Choice(
        min(settled, key=lambda rival: (rank(rival), rival.troubled_at, rival.server_id)).server_id
    )


def _seconds_until_allowed(why: str, situation: Situation) -> float:
    """Return the seconds until the rate limit allows a transfer for the cause ``why``, or 0."""
    times = sorted(it.at for it in situation.transfers if why in it.causes)
    if len(times) < TRANSFERS_MAX:
        return 0.0
    return max(times[-TRANSFERS_MAX] + WINDOW_SECONDS - situation.now, 0.0)


def is_fitter(these: Iterable[Finding], those: Iterable[Finding]) -> bool:
    """Return True if a server with the findings ``these`` is clearly fitter than with ``those``.

    That is so if its worst impairment is less severe, or if the worst are equally severe and its
    impairments are a proper subset of the other's. Trading one impairment for another is not worth
    a transfer.
    """
    these = impairing(these)
    those = impairing(those)
    if _worst(these) != _worst(those):
        return _worst(these) < _worst(those)
    return {finding.name for finding in these} < {finding.name for finding in those}


def rank(rival: Rival) -> tuple[int, int]:
    """Return a sort key: fit rivals first, then those that have just started, then the rest.

    A rival without impairments counts as fit once it has run for ``WARM_UP_SECONDS``. Impaired
    rivals are ordered by their worst severity, and then by their number of impairments.
    """
    impairments = impairing(rival.findings)
    if not impairments and rival.uptime < WARM_UP_SECONDS:
        return Severity.NOTICE, 1
    return _worst(impairments), len(impairments)


def campaigns_last(findings: Sequence[Finding], rivals: Iterable[Rival]) -> bool:
    """Return True if a server with ``findings`` should let a rival start an election first.

    It should if it is impaired, and a ready rival is fitter.
    """
    return bool(impairing(findings)) and any(
        is_fitter(it.findings, findings) for it in rivals if it.is_ready
    )


def _worst(findings: Iterable[Finding]) -> int:
    """Return the highest severity of the findings, or ``NOTICE`` if there are none."""
    return max((it.severity for it in findings), default=Severity.NOTICE)
