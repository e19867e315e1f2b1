"""``status.problems``, and what a zone is told about its backups."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from oned.fitness import problems
from onezone_operator.models.observed import BackupReport
from onezone_operator.models.status import PROBLEMS_MAX, ProblemStatus
from onezone_operator.plugin import view
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.backup.backup_status import judge_backups
from onezone_operator.reconcile.steps import Nothing, SendBackupReport
from tests.operator.support.backup_facts import NIGHTLY, build_taken, decide
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone

ZONE = build_zone(replicas=3)
SCHEDULED = build_zone(replicas=3, backup=NIGHTLY)
GOOD = build_taken("good", "2026-03-01T02:00:00Z")
FAILED = build_taken("bad", "2026-03-01T02:00:00Z", good=False)
FAILED = FAILED.model_copy(update={"status": decide(FAILED).status})  # With all its conditions.
DEADLINE = datetime(2026, 3, 3, 2, tzinfo=UTC)


def problem(name, severity="degraded", text="It is 5 s behind"):
    return ProblemStatus(name=name, severity=severity, text=text, remedy="Repair it.")


def reports(**fields):
    return {name: replace(report, **fields) for name, report in build_reports(3).items()}


def status_of(told, zone=ZONE, **facts):
    observed = build_observed(zone, reports=told, **facts)
    return build_status(zone, observed, plan(zone, observed, NOW), NOW)


def names(status):
    return [entry.name for entry in status.problems]


def test_the_leaders_list_counts():
    told = reports(problems=(problem("of_follower"),))
    told["zone-0"] = replace(told["zone-0"], problems=(problem("of_leader"),))
    assert names(status_of(told)) == ["of_leader"]


@pytest.mark.parametrize(
    ("severities", "verdict"),
    [
        ((), "Healthy"),
        (("notice",), "Healthy"),
        (("notice", "degraded"), "Degraded"),
        (("degraded", "critical"), "Critical"),
    ],
)
def test_the_verdict_follows_the_list_and_the_health_only_the_quorum(severities, verdict):
    listed = tuple(problem(severity, severity) for severity in severities)
    diagnosis = status_of(reports(problems=listed)).diagnosis
    assert (diagnosis.health, diagnosis.verdict) == ("Healthy", verdict)
    assert status_of({}).diagnosis.verdict == "Unknown"


def test_a_long_list_keeps_the_most_severe():
    notices = [problem(f"notice-{number}", "notice") for number in range(PROBLEMS_MAX)]
    shown = names(status_of(reports(problems=(*notices, problem("worst", "critical")))))
    assert (len(shown), shown[0]) == (PROBLEMS_MAX, "worst")


def test_changed_figures_or_order_cause_no_write():
    before = status_of(reports(problems=(problem("a"), problem("b"))))
    zone = ZONE.model_copy(update={"status": before})
    later = reports(problems=(problem("b", text="It is 6.5 s behind"), problem("a")))
    assert status_of(later, zone) == before
    assert names(status_of(reports(problems=(problem("a"),)), zone)) == ["a"]
    shown = view.build_view(view.Facts(zone, build_observed(zone, reports=later), {}), NOW)
    assert "degraded: It is 6.5 s behind [b]. Repair it." in view.render_table(shown)


def test_a_failed_backup_is_a_problem_before_the_zone_is_told():
    assert names(status_of(reports(), SCHEDULED, backups=(FAILED,))) == [problems.BACKUP.name]


def test_a_dead_zone_has_a_problem_unless_it_is_hibernated():
    assert names(status_of({})) == [problems.NO_QUORUM.name]
    assert not names(status_of({}, build_zone(replicas=3, hibernated=True)))


@pytest.mark.parametrize(
    ("zone", "backup", "report"),
    [
        (SCHEDULED, GOOD, BackupReport(DEADLINE)),
        (SCHEDULED, FAILED, BackupReport(has_failed=True)),
        (build_zone(replicas=3, backup=NIGHTLY | {"suspend": True}), FAILED, BackupReport()),
        (ZONE, FAILED, BackupReport()),
    ],
)
def test_the_zone_is_told_once_how_its_backups_stand(zone, backup, report):
    outdated = reports(backup=BackupReport(NOW))
    assert decide(backup, zone=zone, reports=outdated) == SendBackupReport("zone-0", report)
    assert status_of(outdated, zone, backups=(backup,)).condition("Reconciled").status == "True"
    assert isinstance(decide(backup, zone=zone, reports=reports(backup=report)), Nothing)


def test_the_deadline_is_when_the_condition_turns_stale():
    observed = build_observed(SCHEDULED, backups=(GOOD,))
    assert judge_backups(SCHEDULED, observed, DEADLINE - timedelta(seconds=1)).reason == "Fresh"
    assert judge_backups(SCHEDULED, observed, DEADLINE).reason == "Stale"
