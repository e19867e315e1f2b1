"""Plans and reports the hold on the zone's level, which keeps a downgrade possible.

Unless the zone level is held, it rises once all servers support the next one. The hold is stored in
the zone, not in oned.conf. So it applies to every leader and to servers that were down, and can be
released without a restart.
"""

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import LevelStatus
from onezone_operator.reconcile.protocols import Stage
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import HoldLevel


def plan_level(zone: OneZone, diagnosis: Diagnosis, stage: Stage) -> HoldLevel | None:
    """Return the step that sets or releases the hold, for the move to HTTPS or as the spec asks.

    Return None if neither asks for a change, if no leader reports a level, or during a membership
    change. This must be planned before a rollout.
    """
    leader = diagnosis.leader
    if leader is None or leader.level is None or not leader.configuration_committed:
        return None
    wanted = zone.spec.update_strategy.hold_level
    if stage.needs_hold and not wanted:
        step = HoldLevel(leader.name, True, "until its clients use HTTPS")
    elif wanted is not None:
        step = HoldLevel(leader.name, wanted)
    elif stage.status.holds_level:
        step = HoldLevel(leader.name, False, "since its clients use HTTPS")
    else:
        return None
    return None if leader.level.is_held == step.is_held else step


def build_level_status(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> LevelStatus | None:
    """Build ``status.level`` from the members' reports, or keep it while no leader reports one."""
    leader = diagnosis.leader
    if leader is None or leader.level is None:
        return zone.status.level
    reports = (observed.reports.get(member.name) for member in diagnosis.members)
    known = {report.name: report.level.known for report in reports if report and report.level}
    latest = max(known.values(), default=leader.level.known)
    return LevelStatus(
        current=leader.level.zone,
        latest=latest,
        held=bool(leader.level.is_held),
        lagging=sorted(name for name, level in known.items() if level < latest),
    )
