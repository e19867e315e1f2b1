"""Plans and reports the hold on the zone's level, which keeps a downgrade possible.

Unless the zone level is held, it rises once all servers support the next one. The hold is stored in
the zone, not in oned.conf. So it applies to every leader and to servers that were down, and can be
released without a restart.
"""

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import LevelStatus
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import HoldLevel, Wait

_FIRST = 1
"""The level of a server that reports none."""


def plan_level(zone: OneZone, diagnosis: Diagnosis) -> HoldLevel | None:
    """Return the step that sets or releases the hold as spec.updateStrategy.holdLevel asks.

    Return None if the field is unset or already in effect, if no leader reports a level, or during
    a membership change.

    This must be planned before a rollout. A leader too old for levels cannot hold one, but the
    level cannot rise until that server is replaced, and by then its successor has set the hold.
    """
    wanted = zone.spec.update_strategy.hold_level
    leader = diagnosis.leader
    if wanted is None or leader is None or leader.level is None:
        return None
    if leader.level.is_held == wanted or not leader.configuration_committed:
        return None
    return HoldLevel(leader.name, wanted)


def plan_lone_server(zone: OneZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` step if the spec asks to hold the level, but the leader is too old for
    that.

    Otherwise return None. The wait blocks the upgrade of a single-server zone, whose level would
    rise before it could be held.
    """
    leader = diagnosis.leader
    if not zone.spec.update_strategy.hold_level or leader is None or leader.level is not None:
        return None
    return Wait(
        "LevelNotHeld",
        f"{leader.name} runs a release whose level cannot be held, and is alone: upgrade with "
        "three servers, or without spec.updateStrategy.holdLevel and with no way back",
        is_trouble=True,
    )


def build_level_status(observed: ObservedZone, diagnosis: Diagnosis) -> LevelStatus | None:
    """Build ``status.level`` from the members' reports; None if no leader reports a level."""
    leader = diagnosis.leader
    if leader is None or leader.level is None:
        return None
    reports = {member.name: observed.reports.get(member.name) for member in diagnosis.members}
    known = {
        name: _FIRST if report.level is None else report.level.known
        for name, report in reports.items()
        if report is not None
    }
    latest = max(known.values(), default=leader.level.known)
    return LevelStatus(
        current=leader.level.zone,
        latest=latest,
        held=bool(leader.level.is_held),
        lagging=sorted(name for name, level in known.items() if level < latest),
    )
