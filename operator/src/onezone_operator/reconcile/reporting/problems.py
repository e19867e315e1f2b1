"""Builds ``status.problems``: the zone's unresolved problems, as its servers report them."""

from datetime import datetime

from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import PROBLEMS_MAX, ProblemStatus
from onezone_operator.reconcile.backup.backup_status import judge_backups
from onezone_operator.reconcile.diagnosis import explain
from onezone_operator.reconcile.identity import is_bootstrapped, zone_uuid
from onezone_operator.reconcile.quorum import Diagnosis, Health
from onezone_operator.reconcile.recovery_key import list_backup_problems
from onezone_operator.reconcile.reporting.fitness import without_figures

_RANKS = {"critical": 0, "degraded": 1}
_OUTAGES = frozenset({"no_leader", "no_quorum"})
_BACKUP_FAULTS = frozenset({"BadSchedule", "Failing", "Stale"})


def build_problems_status(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> list[ProblemStatus]:
    """Return the ``PROBLEMS_MAX`` most severe problems, for ``status.problems``.

    If only numbers in their texts have changed, return the status's old list, so that it is not
    rewritten.
    """
    problems = list_problems(zone, observed, diagnosis, now)[:PROBLEMS_MAX]
    before = zone.status.problems
    return before if list(map(_essence, before)) == list(map(_essence, problems)) else problems


def list_problems(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> list[ProblemStatus]:
    """Return the zone's current problems, the most severe first; [] for a new or hibernated zone.

    The list comes from a server. The operator adds a missing leader and failing backups, if the
    server does not list them, and what the default backups leave to a person.
    """
    if zone.spec.hibernated or not is_bootstrapped(zone, observed):
        return []
    witness = _choose_witness(zone, observed, diagnosis)
    problems = list(witness.problems if witness else ())
    names = {problem.name for problem in problems}
    is_leaderless = diagnosis.leader is None and diagnosis.health is not Health.CONVERTING
    if is_leaderless and not names & _OUTAGES:
        lacks_quorum = diagnosis.health in {Health.NO_QUORUM, Health.UNKNOWN}
        problems.append(
            ProblemStatus(
                name="no_quorum" if lacks_quorum else "no_leader",
                severity="critical",
                text=explain(zone, observed, diagnosis).message,
                remedy="Check the servers' pods and the network between them.",
                failover=True,
            )
        )
    backups = judge_backups(zone, observed, now)
    if backups.reason in _BACKUP_FAULTS and "backup" not in names:
        problems.append(
            ProblemStatus(
                name="backup",
                severity="degraded",
                text="The scheduled backup of the zone has failed or is overdue",
                remedy="The condition BackupReady has the cause.",
            )
        )
    problems += list_backup_problems(zone, observed)
    return sorted(
        problems, key=lambda problem: (_RANKS.get(problem.severity, len(_RANKS)), _essence(problem))
    )


def choose_verdict(health: Health, problems: list[ProblemStatus]) -> str:
    """Return ``health``, or for a healthy quorum the severity of the first of the sorted problems.

    Notices do not count, as in ``onezone check``.
    """
    if health is Health.HEALTHY and problems and problems[0].severity in _RANKS:
        return problems[0].severity.capitalize()
    return str(health)


def _choose_witness(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> ServerReport | None:
    """Return the report to take the list of problems from, or None if there is none.

    It is the leader's, or else that of the first unfenced server of this zone.
    """
    if diagnosis.leader is not None:
        return diagnosis.leader
    witnesses = (
        report
        for _, report in sorted(observed.reports.items())
        if report.state != "fenced" and report.zone_uuid == zone_uuid(zone, observed)
    )
    return next(witnesses, None)


def _essence(problem: ProblemStatus) -> tuple[str, ...]:
    """Return a key for comparing and sorting problems, which ignores the numbers in their text."""
    words = without_figures(f"{problem.text} {problem.remedy}")
    return problem.server, problem.name, problem.severity, words
