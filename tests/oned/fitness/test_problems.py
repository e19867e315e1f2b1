"""The list of standing problems, and those that follow from a server's status."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from lab.history import ROOT
from oned.console.problems import GENERAL_RUNBOOK
from oned.fitness import conditions, impairments, problem_list, problems
from oned.fitness.impairments import Severity
from oned.fitness.overview import Overview, Server, State
from oned.node.fitness.assessment import Assessment

NOW = 1_800_000_000
HEALTHY = {"time": NOW, "certificates": {}, "members": [], "elections": []}
HEALTHY |= dict.fromkeys(("archive", "standby", "federation", "takeover"))
BEHIND = {"name": "s1", "voter": True, "lag": 5000, "last_contact_seconds": 0.1}


def validity(days_left, lifetime):
    days = {"not_before": days_left - lifetime, "not_after": days_left}
    return {
        name: datetime.fromtimestamp(NOW + day * 86400, UTC).isoformat()
        for name, day in days.items()
    }


def certificate(days_left, lifetime, issuer=None):
    return {"certificates": {"peer": validity(days_left, lifetime) | {"issuer": issuer}}}


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (certificate(31, 730, validity(366, 3650)), ""),
        (certificate(364, 730, validity(364, 3650)), "authority DEGRADED"),
        (certificate(29, 730), "certificate DEGRADED"),
        (certificate(-1, 730), "certificate CRITICAL"),
        (certificate(0.4, 1), ""),
        (certificate(20, 20, validity(20, 3650)), "authority DEGRADED"),
        (certificate(6, 6, validity(6, 3650)), "authority CRITICAL"),
        ({"archive": {"errors": {}, "lag_seconds": 3}}, ""),
        ({"archive": {"errors": {"base": "denied"}, "lag_seconds": 3}}, "archive DEGRADED"),
        ({"archive": {"errors": {}, "lag_seconds": 61}}, "archive DEGRADED"),
        ({"standby": {"error": "", "lag_seconds": 301}}, "standby DEGRADED"),
        ({"federation": {"waiting": "why"}}, "federation_waiting CRITICAL"),
        ({"federation": {"is_recovering": True, "waiting": "", "lag": None}}, ""),
        ({"federation": {"silence_seconds": 61}}, "federation DEGRADED"),
        ({"federation": {"is_replaced": True, "silence_seconds": 61}}, "takeover CRITICAL"),
        ({"takeover": "Stop it"}, "takeover CRITICAL"),
        ({"members": [BEHIND]}, "lagging DEGRADED"),
        ({"members": [BEHIND | {"last_contact_seconds": 60}]}, ""),
        ({"elections": [{"is_exact": True, "age_seconds": 9}] * 4}, "flapping NOTICE"),
    ],
)
def test_problems_follow_from_the_status(status, expected):
    findings = conditions.of_status(HEALTHY | status)
    assert (
        ", ".join(f"{finding.name} {Severity(finding.severity).name}" for finding in findings)
        == expected
    )


def test_an_inactive_zone_is_a_problem_unless_it_is_a_standby():
    (copy,) = conditions.of_activation("inactive", "Why", 0, is_standby=False)
    (standby,) = conditions.of_activation("inactive", "Why", 0, is_standby=True)
    assert (copy.severity, standby.severity) == (Severity.DEGRADED, Severity.NOTICE)


def test_the_endpoint_is_shown_without_its_password():
    (finding,) = conditions.of_endpoint(0, "http://a:secret@vip:1/RPC2", ["https://s0:1/RPC2"])
    assert "is http://vip:1/RPC2, but" in finding.detail


def test_only_impairments_can_move_the_leader():
    assessment, clock = Assessment(), impairments.CLOCK.found("is late")
    assessment.renew(0, [takeover := problems.TAKEOVER.found("It has"), clock], {})
    assert (assessment.findings, assessment.problems) == ((clock,), (takeover,))


def test_the_zones_problem_is_listed_once():
    findings = problems.ZONE_DISABLED.found("Disabled"), problems.AUDIT_OFF.found("is off")
    bare = [Server(number, f"s{number}", True, not number, State.FIT) for number in range(3)]
    reporting = [
        replace(
            server,
            problems=tuple(problems.concern_of(finding, server.name) for finding in findings),
        )
        for server in bare[1:]
    ]
    listed = problem_list.standing(Overview("s0", (bare[0], *reporting)))
    assert [concern.text for concern in listed] == ["s1 is off", "s2 is off", "Disabled"]


def test_names_are_unique_and_runbooks_exist():
    declared = [value for value in vars(problems).values() if isinstance(value, problems.Problem)]
    assert len(problems.ALL) == len(declared) + len(impairments.ALL)
    pages = {page.stem for page in (ROOT / "docs" / "runbooks").iterdir()}
    assert {problem.runbook or GENERAL_RUNBOOK for problem in problems.ALL.values()} <= pages
