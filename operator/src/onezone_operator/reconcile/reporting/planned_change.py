"""Decides whether a zone is short of servers only because the operator is changing it.

A *planned change* begins with a new spec, or when the operator takes a server out of a ready zone.
It ends when the zone is ready, or at the first sign of trouble. ``notices`` warns only outside one.
"""

from datetime import datetime, timedelta

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.reconcile.quorum import Health
from onezone_operator.reconcile.steps import HandOver, RemoveMember, ReplacePod, Step, Wait

MAX_WAIT = timedelta(minutes=5)
"""A zone that is not ready this long after the operator's last step is in trouble."""

_AWAITS_SERVERS = frozenset(
    {
        "ServerNotReady",
        Health.CONVERTING,
        Health.NO_LEADER,
        Health.NO_QUORUM,
        Health.UNCERTAIN,
        Health.UNKNOWN,
    }
)
"""Waits that degrade a zone, but also occur while its servers restart."""


def is_planned_change(
    before: OneZoneStatus, after: OneZoneStatus, observed: ObservedZone, step: Step, now: datetime
) -> bool:
    """Return True if the zone is in a planned change. ``after`` is the status that announces
    ``step``, and ``before`` the previous one.
    """
    if after.holds("Reconciled") or _has_trouble(before, after, observed, step):
        return False
    if after.holds("Ready"):
        return isinstance(step, HandOver | RemoveMember | ReplacePod)
    if before.observed_generation != after.observed_generation:
        return True
    return bool(before.planned_change) and not _is_overdue(after, now)


def _has_trouble(
    before: OneZoneStatus, after: OneZoneStatus, observed: ObservedZone, step: Step
) -> bool:
    """Return True if the zone is stalled or stuck, or a member has failed by itself."""
    is_stuck = isinstance(step, Wait) and step.is_trouble and step.reason not in _AWAITS_SERVERS
    if after.holds("Stalled") or is_stuck:
        return True
    degraded = after.condition("Degraded")
    if degraded is not None and degraded.reason == "TakeoverReported":
        return True
    if any(pod.trouble for pod in observed.pods):
        return True
    were_ready = {server.name for server in before.servers if server.ready}
    failed = sum(
        server.name in were_ready and server.id is not None and not server.ready
        for server in after.servers
    )
    return failed > (1 if before.plan.step == ReplacePod.__name__ else 0)


def _is_overdue(status: OneZoneStatus, now: datetime) -> bool:
    """Return True if the last step was more than ``MAX_WAIT`` ago.

    The first database has no deadline: a restore or an import takes as long as its data needs.
    """
    is_loading = not status.bootstrapped and status.holds("CertificatesReady")
    if is_loading or not status.history:
        return False
    return now - datetime.fromisoformat(status.history[-1].time) > MAX_WAIT
