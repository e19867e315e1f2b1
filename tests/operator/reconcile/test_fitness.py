"""The condition AllServersFit, and what fitness changes in the plan."""

from dataclasses import replace
from typing import get_args

import pytest

from oned.fitness import choice, impairments
from oned.fitness.impairments import ADDRESS, CLOCK, CPU, HOSTS, SETTINGS
from onezone_operator.errors import ZoneError
from onezone_operator.models.onezonetask import ImpairmentName
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.reporting.notices import notices_of_change
from onezone_operator.reconcile.steps import (
    HandOver,
    Nothing,
    RemoveMember,
    ReplacePod,
)
from onezone_operator.resources.configuration import build_oned_conf
from tests.operator.support.facts import NOW, build_observed, build_pod, build_reports, build_zone
from tests.operator.support.fitness import overview, reported
from tests.operator.support.task_facts import failure, outcome, started, step_of, task

ZONE = build_zone(replicas=3)
LATE = CLOCK.found("has a clock that is 61 s behind the majority's")
CUT_OFF = ADDRESS.found("cannot write the EndpointSlice")
DIFFERENT = SETTINGS.found("differs from zone-0 in VM_RESTRICTED_ATTR")


def reports(*findings, leader=0, term=4, **options):
    """The reports of servers with these findings. One with None is silent."""
    found = {f"zone-{number}": each for number, each in enumerate(findings)}
    silent = tuple(number for number, each in enumerate(findings) if each is None)
    view = reported(overview(found, **options))
    return {
        name: replace(each, fitness=view)
        for name, each in build_reports(len(found), silent=silent, leader=leader, term=term).items()
    }


def status_of(told, before=None):
    zone = ZONE if before is None else ZONE.model_copy(update={"status": before})
    observed = build_observed(zone, reports=told)
    return build_status(zone, observed, plan(zone, observed, NOW), NOW)


def test_the_operator_knows_the_names_of_the_daemon():
    assert set(get_args(ImpairmentName)) == {*impairments.ALL, choice.EVERYTHING, "cleartext"}


@pytest.mark.parametrize(
    ("told", "status", "reason", "message"),
    [
        (reports([], [], []), "True", "AllFit", "Every server is fit to lead."),
        (reports([], [DIFFERENT], []), "True", "SettingsDiffer", "zone-0 in VM_RESTRICTED_ATTR"),
        (
            reports([], [], [LATE]),
            "False",
            "ServersImpaired",
            f"zone-2 has a clock that is 61 s behind the majority's (clock). {CLOCK.remedy}",
        ),
        (
            reports([LATE], [CUT_OFF], [CUT_OFF], stays="no other server is known to be fitter"),
            "False",
            "LeaderImpaired",
            "zone-0 is impaired, and stays: no other server is known to be fitter. zone-0 has",
        ),
        (
            reports([], [], [], kept={"zone-0": ("clock", "cpu")}),
            "True",
            "AllFit",
            "zone-0 is kept as the leader despite clock, cpu, until 'kubectl onezone release'",
        ),
        (reports([], [CUT_OFF], [CUT_OFF]), "False", "ServersImpaired", "No fit server could take"),
        (reports([], [], [], is_automatic=False), "True", "AllFit", "transfers are turned off"),
        (
            reports([], [], [LATE]) | reports([], [], None),
            "False",
            "ServersImpaired",
            f"{CLOCK.remedy} zone-2 is unreachable.",
        ),
        (reports([], [], None), "Unknown", "FitnessUnknown", "zone-2 is unreachable"),
        (reports([], [LATE], [], leader=None), "False", "ServersImpaired", "zone-1 has a clock"),
    ],
)
def test_the_condition_says_who_is_impaired_and_what_to_do(told, status, reason, message):
    found = status_of(told).condition("AllServersFit")
    assert (found.status, found.reason) == (status, reason)
    assert message in found.message


@pytest.mark.parametrize("other", [LATE, CUT_OFF])
def test_a_degraded_follower_could_take_over(other):
    found = status_of(reports([], [LATE], [other])).condition("AllServersFit")
    assert found.reason == "ServersImpaired"
    assert "could take over" not in found.message


def test_the_condition_comes_with_the_first_report_and_outlasts_an_outage():
    assert status_of({}).condition("AllServersFit") is None
    silent = status_of({}, status_of(reports([], [], []))).condition("AllServersFit")
    assert (silent.status, silent.reason) == ("Unknown", "FitnessUnknown")


def test_impairments_change_nothing_else_in_the_status():
    fit, impaired = status_of(reports([], [], [])), status_of(reports([LATE], [CUT_OFF], []))
    assert fit.condition("Ready").status == fit.condition("Reconciled").status == "True"
    assert impaired.model_copy(update={"conditions": fit.conditions}) == fit
    assert [it.type for it in impaired.conditions if it not in fit.conditions] == ["AllServersFit"]
    (notice,) = notices_of_change(fit, impaired)
    assert (notice.type, notice.reason) == ("Warning", "ServersImpaired")


@pytest.mark.parametrize("findings", [1, 32])
def test_figures_alone_rewrite_no_status(findings):
    def told(figure):
        slow = [CPU.found(f"is late by {figure} ms, {figure}.5 % ({figure} MiB). " * 9)] * findings
        return reports(slow, slow, [], stays=f"it may move again in {figure} s")

    first = status_of(told(9))
    assert len(first.condition("AllServersFit").message) <= 8192
    for figure in (0, 10, 597):
        assert status_of(told(figure), first) == first


@pytest.mark.parametrize(
    ("before", "after"), [("kvm-1", "kvm-2"), ("kvm1", "kvm2"), ("10.0.0.1", "10.0.0.2")]
)
def test_another_name_is_no_mere_figure(before, after):
    first = status_of(reports([], [HOSTS.found(f"cannot reach {before}")], []))
    second = status_of(reports([], [HOSTS.found(f"cannot reach {after}")], []), first)
    assert f"cannot reach {after}" in second.condition("AllServersFit").message


def test_a_report_cannot_add_lines_or_control_a_terminal():
    data = overview({"zone-0": [HOSTS.found("cannot reach a\nb\x1b[2J")]})
    assert reported(data).servers["zone-0"].impairments[0].detail == "cannot reach a b [2J"
    with pytest.raises(ZoneError, match="not as agreed"):
        reported({**data, "servers": [{"name": 1}]})


def rollout(told, *outdated):
    pods = tuple(build_pod(it, revision="old" if it in outdated else "new") for it in range(3))
    return plan(ZONE, build_observed(ZONE, reports=told, pods=pods), NOW)


def test_a_rollout_begins_with_an_impaired_follower_and_waits_for_none():
    assert rollout(reports([], [], [LATE]), 0, 1, 2).server == "zone-2"
    assert rollout(reports([LATE], [], [LATE]), 0, 1).server == "zone-1"
    assert isinstance(rollout(reports([], [], [LATE])), Nothing)


def test_a_leader_that_would_get_leadership_back_is_replaced_without_a_switchover():
    told = reports([], [LATE], [CUT_OFF])
    step = rollout(told, 0)
    assert (type(step), step.server, step.is_leader) == (ReplacePod, "zone-0", True)
    replacing = started("ReplaceServer", server="zone-0", record={"serverId": 0})
    assert isinstance(step_of(replacing, reports=told), RemoveMember)
    assert isinstance(rollout(reports([], [LATE], [LATE], is_automatic=False), 0), HandOver)


def test_a_switchover_that_was_handed_back_is_not_repeated():
    begun = started("HandOver", record={"formerLeader": "zone-0", "formerTerm": 4})
    assert isinstance(step_of(begun, reports=reports([], [LATE], [LATE])), HandOver)
    assert isinstance(step_of(begun, reports=reports([], [], [LATE], term=6)), HandOver)
    back = step_of(begun, reports=reports([], [LATE], [LATE], term=6))
    assert failure(back) == "zone-0 leads again, because all other servers are impaired"


@pytest.mark.parametrize("make", [task, started])
def test_despite_must_name_every_impairment(make):
    asked = make("HandOver", server="zone-1", despite=["clock"])
    message = failure(step_of(asked, reports=reports([], [CUT_OFF, LATE, DIFFERENT], [])))
    assert "(--despite) to address,clock. zone-1 cannot write the EndpointSlice" in message


def test_without_despite_an_impaired_server_gets_one_attempt():
    asked = started("HandOver", server="zone-1", record={"formerLeader": "zone-0", "formerTerm": 4})
    assert step_of(asked, reports=reports([], [LATE], [])) == HandOver(asked, "zone-0", "zone-1", 1)
    back = step_of(asked, reports=reports([], [LATE], [], term=6))
    assert "set despite (--despite) to clock" in failure(back)


def test_a_notice_or_a_kept_server_needs_no_despite():
    asked = started("HandOver", server="zone-1")
    for told in (reports([], [DIFFERENT], []), reports([], [LATE], [], kept={"zone-1": ("all",)})):
        assert step_of(asked, reports=told) == HandOver(asked, "zone-0", "zone-1", 1)


def test_an_impaired_leader_leads_already():
    step = step_of(task("HandOver", server="zone-0"), reports=reports([LATE], [], []))
    assert outcome(step) == (
        "True",
        f"zone-0 leads already, but is impaired: zone-0 {LATE.detail} (clock)",
    )


def test_only_turning_automatic_transfers_off_changes_oned_conf():
    assert "AUTO_TRANSFER" not in build_oned_conf(build_zone(raft={"autoTransfer": True}))
    text = build_oned_conf(build_zone(raft={"autoTransfer": False}))
    assert 'XMLRPC_TIMEOUT_MS = 1000, AUTO_TRANSFER = "NO"\n]' in text
