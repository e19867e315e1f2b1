"""What kstatus and Argo CD make of the statuses that the operator builds."""

import re

import pytest

from lab.goprograms import ROOT
from onezone_operator.fixtures.outage import find_zone_outage
from onezone_operator.models.crd import DEFINITIONS
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.tasks import fail, report, start, succeed
from onezone_operator.reconcile.verdict import Standing, as_conditions
from tests.gitops.judges import PREFIX, SCRIPTS, argo_cd, kstatus
from tests.operator.support.facts import NOW, build_observed, build_zone
from tests.operator.support.schemas import schema
from tests.operator.support.standing_facts import FENCED, OLD_LEADER, OLD_PODS, window
from tests.operator.support.task_facts import volumes


def judged(kind, generation, status):
    metadata = {"name": "it", "generation": generation}
    live = {"apiVersion": "onezone.dev/v1alpha1", "kind": kind, "metadata": metadata}
    live["status"] = status
    return (*kstatus(live), *argo_cd(live))


def test_every_kind_has_a_script():
    assert set(SCRIPTS) == {PREFIX + each.kind for each in DEFINITIONS}


def test_the_script_names_only_reasons_that_exist():
    reasons = re.findall(r"(\w+) = true", SCRIPTS[f"{PREFIX}OneZone"])
    known = (ROOT / "docs" / "reference" / "conditions.md").read_text()
    assert reasons
    assert all(f"| `{each}` |" in known for each in reasons)


@pytest.mark.parametrize("definition", DEFINITIONS, ids=lambda each: each.kind)
def test_every_kind_is_judged_by_its_standing(definition):
    def status(standing):
        conditions = as_conditions(standing("Some", "thing").verdicts, (), 1, NOW)
        model = definition.status(observed_generation=1, conditions=conditions)
        return model.model_dump(by_alias=True, exclude_none=True)

    kind, unseen = definition.kind, schema(definition)["properties"]["status"]["default"]
    assert judged(kind, 1, unseen) == ("InProgress", "Progressing")
    assert judged(kind, 1, status(Standing.reconciling)) == ("InProgress", "Progressing")
    assert judged(kind, 1, status(Standing.stalled)) == ("Failed", "Degraded")
    assert judged(kind, 1, status(Standing.reconciled)) == ("Current", "Healthy")
    assert judged(kind, 2, status(Standing.reconciled)) == ("InProgress", "Progressing")
    assert judged(kind, 2, status(Standing.stalled)) == ("InProgress", "Progressing")


@pytest.mark.parametrize(
    ("spec", "facts", "expected"),
    [
        ({}, {}, ("Current", "Healthy")),
        ({}, {"pods": OLD_PODS}, ("InProgress", "Progressing")),
        ({"storage": {"size": "1Mi"}}, {}, ("Failed", "Degraded")),
        (window("0 3 * * *"), {"pods": OLD_PODS}, ("InProgress", "Suspended")),
        (
            {"updateStrategy": {"leader": "Manual"}},
            {"pods": OLD_LEADER},
            ("InProgress", "Suspended"),
        ),
        ({"paused": True}, {}, ("Current", "Suspended")),
        ({"paused": True}, {"pods": OLD_PODS}, ("Failed", "Suspended")),
        (
            {"hibernated": True},
            {"servers": 0, "volumes": volumes(0, 1, 2)},
            ("InProgress", "Suspended"),
        ),
        ({"hibernated": True}, {"servers": 0}, ("Failed", "Degraded")),
        ({"fencedServers": ["zone-2"]}, FENCED, ("InProgress", "Degraded")),
    ],
)
def test_zones(spec, facts, expected):
    zone = build_zone(**spec)
    observed = build_observed(build_zone() if "storage" in spec else zone, **facts)
    status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
    assert judged("OneZone", 3, status.model_dump(by_alias=True, exclude_none=True)) == expected


@pytest.mark.parametrize("field", ["hibernated", "paused"])
def test_a_fixture_of_a_resting_zone_holds_back_no_tool(field):
    zone = build_zone(**{field: True})

    def health(message):
        verdicts = Standing.reconciling("ZoneUnavailable", message).verdicts
        conditions = [it.model_dump(by_alias=True) for it in as_conditions(verdicts, (), 1, NOW)]
        live = {"kind": "OneUser", "metadata": {"generation": 1}}
        live["spec"] = {"zoneRef": {"name": zone.name}}
        return argo_cd(live | {"status": {"observedGeneration": 1, "conditions": conditions}})

    message = find_zone_outage(zone).message
    assert health(message) == ["Suspended"]
    assert health("There is no OneZone zone") == ["Progressing"]
    (pattern,) = re.findall(r"matches\('(.*)'\)", (ROOT / "examples/gitops/flux.yaml").read_text())
    assert re.search(pattern, message)


def test_tasks():
    metadata = {"name": "it", "namespace": "front", "uid": "uid", "generation": 1}
    spec = {"zoneRef": {"name": "zone"}, "type": "RecoverQuorum"}
    task = OneZoneTask.model_validate({"metadata": metadata, "spec": spec})
    for step, expected in (
        (report(task, "Confirm", NOW, preview=["All is lost"]), ("InProgress", "Suspended")),
        (report(task, "No", NOW, preview=[], is_refused=True), ("Failed", "Degraded")),
        (start(task, "Rebuilding", NOW), ("InProgress", "Progressing")),
        (fail(task, "No", NOW), ("Failed", "Degraded")),
        (succeed(task, "Rebuilt", NOW), ("Current", "Healthy")),
    ):
        status = step.status.model_dump(by_alias=True, exclude_none=True)
        assert judged("OneZoneTask", 1, status) == expected
    status["conditions"] = status["conditions"][:1]  # as release 0.3 left it
    assert judged("OneZoneTask", 1, status) == ("Current", "Healthy")
