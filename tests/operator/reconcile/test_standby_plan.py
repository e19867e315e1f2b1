"""spec.standby: what the servers get, when the zone is promoted, and what is shown."""

from dataclasses import replace

import pytest

from oned.config import parse_config
from oned.server import forced_bootstrap
from onezone_operator.config import Allowed
from onezone_operator.models.observed import ReportedStandby
from onezone_operator.plugin.view import Facts, build_view, render_table
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.bootstrap.restore import forced_bootstrap_text
from onezone_operator.reconcile.steps import PromoteStandby
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies
from tests.operator.support.backup_facts import S3, VOLUME
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone
from tests.operator.support.restore_facts import NEW, build_begun

FOLLOWING = ReportedStandby("0a1b2c3d-11111111-11111111", 7, is_handed_over=False)
HANDED_OVER = replace(FOLLOWING, is_handed_over=True)
OTHER_VOLUME = {"volume": VOLUME["volume"] | {"claimName": "other"}}


def standby(storage=S3, **more):
    return {"zoneName": "primary", "storage": storage, **more}


def observe(zone, reported, **more):
    reports = {
        name: replace(each, standby=reported if each.state == "leader" else None, **more)
        for name, each in build_reports(3).items()
    }
    return build_observed(zone, reports=reports)


def test_a_new_standby_starts_from_the_end_of_the_archive_and_follows_it():
    zone = build_zone(replicas=3, status=NEW, standby=standby(intervalSeconds=2))
    observed = build_begun(zone)
    request = forced_bootstrap.parse(forced_bootstrap_text(zone, observed))
    settings = parse_config(build_oned_conf(zone)).standby
    assert (request.server, request.latest, request.standby) == ("zone-0", True, True)
    assert request.source == settings.location == "s3://front-end/zones/primary/archive"
    assert settings.interval_seconds == 2


@pytest.mark.parametrize("own", [None, S3, VOLUME, OTHER_VOLUME])
@pytest.mark.parametrize("followed", [S3, VOLUME])
def test_a_pod_names_each_claim_mount_and_variable_once(followed, own):
    zone = build_zone(standby=standby(followed), archive=own and {"storage": own})
    pod = build_pod_template(zone, zone.spec.standby.storage)["spec"]
    names = [it["name"] for it in pod["volumes"]]
    claims = [it["persistentVolumeClaim"] for it in pod["volumes"] if "persistentVolumeClaim" in it]
    lists = [names, [it["claimName"] for it in claims]]
    for container in (*pod["initContainers"], *pod["containers"]):
        assert {it["name"] for it in container["volumeMounts"]} <= {*names, "data"}
        lists.append([it["mountPath"] for it in container["volumeMounts"]])
        lists.append([it["name"] for it in container["env"]])
    assert [it for it in lists if len(it) != len(set(it))] == []
    if followed is S3:
        assert "AWS_SECRET_ACCESS_KEY" in lists[-1]
    else:
        location = parse_config(build_oned_conf(zone)).standby.location
        (mount,) = (it for it in container["volumeMounts"] if it["mountPath"] == location)
        assert (mount["subPath"], mount["readOnly"]) == ("front/primary/archive", True)


def test_the_storage_must_be_allowed_and_can_be_reached():
    storage = {"s3": S3["s3"] | {"endpoint": "https://s3.example.com:9443"}}
    zone = build_zone(standby=standby(storage), networkPolicy={"enabled": True})
    step = plan_not_allowed(zone, build_observed(zone, allowed=Allowed(images=("*",))))
    assert step.message.startswith("spec.standby.storage")
    servers, _ = build_policies(zone)
    assert {"ports": [{"port": 9443, "protocol": "TCP"}]} in servers["spec"]["egress"]


@pytest.mark.parametrize(
    ("promote", "reported", "expected"),
    [
        (None, HANDED_OVER, "AsDesired"),
        (None, replace(FOLLOWING, error="a gap"), "StandbyFailing"),
        ("Planned", FOLLOWING, "HandoverAwaited"),
        ("Planned", HANDED_OVER, PromoteStandby("zone-0", "planned")),
        ("Disaster", FOLLOWING, PromoteStandby("zone-0", "disaster")),
        ("Force", replace(FOLLOWING, error="a gap"), PromoteStandby("zone-0", "force")),
        ("Force", None, "AsDesired"),
    ],
)
def test_promotion(promote, reported, expected):
    zone = build_zone(standby=standby(promote=promote))
    step = plan(zone, observe(zone, reported), NOW)
    assert getattr(step, "reason", step) == expected


def test_the_status_rounds_the_lag_and_the_plugin_does_not():
    zone = build_zone(standby=standby())
    observed = observe(zone, replace(FOLLOWING, lag_seconds=100))
    assert build_status(zone, observed, plan(zone, observed, NOW), NOW).standby.lag_seconds == 128
    shown = render_table(build_view(Facts(zone, observed, {}), NOW))
    assert "Standby:  100 s behind its primary\n" in shown


def conditions(zone, observed):
    status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
    return {each.type: each for each in status.conditions}


def test_a_standbys_warning_is_shown():
    zone, warned = build_zone(standby=standby()), replace(FOLLOWING, warning="Another password")
    observed = observe(zone, warned, activation="inactive", activation_advice="A standby")
    assert conditions(zone, observed)["Activated"].message.endswith("is set. Another password")
    assert "primary. Another password\n" in render_table(build_view(Facts(zone, observed, {}), NOW))


def test_a_reported_takeover_degrades_the_zone():
    zone = build_zone()
    assert conditions(zone, observe(zone, None))["Degraded"].status == "False"
    found = conditions(zone, observe(zone, None, takeover="run 'onezone activate 0'"))["Degraded"]
    assert (found.status, found.reason) == ("True", "TakeoverReported")
    assert found.message == f"run 'kubectl exec -n {zone.namespace} zone-0 -- onezone activate 0'"


def test_the_handover_is_asked_for_with_the_id_of_the_zone():
    zone = build_zone(standby=standby(promote="Planned"))
    step = plan(zone, observe(zone, FOLLOWING, zone_id=100), NOW)
    assert step.message == "Waiting for 'onezone handover 100' on the primary"
