"""spec.bootstrap.restore: which server restores the zone, from what, and only once."""

import json
from dataclasses import replace

import pytest

from oned.server import forced_bootstrap
from onezone_operator.models.observed import (
    ObservedAuthority,
    ObservedVolume,
    ObservedZone,
)
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.bootstrap.forced_bootstrap import ForcedBootstrap
from onezone_operator.reconcile.bootstrap.restore import forced_bootstrap_text, restore_storage
from onezone_operator.reconcile.bootstrap.restore_sources import source_of_task
from onezone_operator.reconcile.steps import ApplyObjects, CreateAuthority, Wait
from onezone_operator.resources.children import Shape, build_children
from tests.operator.support.backup_facts import S3, VOLUME, build_backup, build_taken
from tests.operator.support.facts import NOW, UUID, build_observed, build_reports, build_zone
from tests.operator.support.restore_facts import LOCATION, build_begun, build_new, with_rebuild


def test_the_first_server_begins_with_the_backup_and_makes_no_empty_zone():
    zone = build_new()
    step = plan(zone, build_begun(zone), NOW)
    assert isinstance(step, ApplyObjects)
    written = {each["kind"]: each for each in step.manifests}
    data = written["ConfigMap"]["data"]
    assert data["bootstrap"] == ""
    assert json.loads(data["founding"]) == {
        "id": zone.metadata.uid,
        "server": "zone-0",
        "source": LOCATION,
    }
    spec = written["StatefulSet"]["spec"]["template"]["spec"]
    (first,) = spec["initContainers"]
    mount = {"name": "backups", "mountPath": "/backups", "readOnly": True}
    assert mount in first["volumeMounts"]
    assert mount not in spec["containers"][0]["volumeMounts"]


@pytest.mark.parametrize("inactive", [False, True])
def test_the_server_learns_whether_the_zone_stays_inactive(inactive):
    zone = build_new(location=LOCATION, storage=VOLUME, inactive=inactive)
    text = forced_bootstrap_text(zone, build_begun(zone))
    assert forced_bootstrap.parse(text).inactive is inactive
    assert ("inactive" in text) is inactive, "servers of 0.3 refuse the key"


@pytest.mark.parametrize("text", ["", ForcedBootstrap("task", "", LOCATION).text()])
def test_only_a_rebuilt_zone_may_ask_the_servers_of_others(text):
    zone = build_zone(networkPolicy={"enabled": True})
    children = build_children(zone, Shape(UUID, 3, 3, "", forced_bootstrap=text))
    policy = next(each for each in children if each["kind"] == "NetworkPolicy")
    anywhere = {"ports": [{"port": 2633, "protocol": "TCP"}]}
    assert (anywhere in policy["spec"]["egress"]) is bool(text)


def test_the_status_has_the_reason_and_the_command():
    zone, said = build_zone(), "It is inactive: why. Run 'onezone activate 0'"
    reports = {
        name: replace(it, activation="inactive", activation_advice=said)
        for name, it in build_reports().items()
    }
    observed = build_observed(zone, reports=reports)
    status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
    found = status.condition("Activated")
    assert (found.status, found.reason) == ("False", "NotActivated")
    command = f"kubectl exec -n {zone.namespace} {status.leader} -- onezone activate 0"
    assert found.message.endswith(f"why. Run '{command}'")
    assert found.message in status.plan.message


def test_keys_of_a_bucket_are_given_to_the_preparation_alone():
    zone = build_new(location="s3://front-end/zone/one.bck", storage=S3)
    step = plan(zone, build_begun(zone), NOW)
    spec = {each["kind"]: each for each in step.manifests}["StatefulSet"]["spec"]["template"][
        "spec"
    ]
    names = {each["name"] for each in spec["initContainers"][0]["env"]}
    assert {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ENDPOINT_URL"} <= names
    assert not any(each["name"].startswith("AWS") for each in spec["containers"][0]["env"])


def test_once_the_zone_exists_nobody_founds_it_and_the_storage_is_let_go():
    zone = build_new()
    before = ForcedBootstrap(zone.metadata.uid, "zone-0", LOCATION)
    observed = with_rebuild(build_begun(zone), before.text())
    made = replace(observed, authority=ObservedAuthority(UUID, True, "fingerprint"))
    assert forced_bootstrap_text(zone, made) == replace(before, server="").text()
    assert restore_storage(zone, observed) is not None
    assert restore_storage(zone, made) is None


def test_a_zone_that_exists_is_not_touched_by_its_bootstrap():
    zone = build_zone(bootstrap={"restore": {"location": LOCATION, "storage": VOLUME}})
    assert forced_bootstrap_text(zone, build_observed(zone)) == ""


def test_what_a_task_wrote_stays():
    zone = build_zone()
    text = ForcedBootstrap("task", "zone-1", None).text()
    assert forced_bootstrap_text(zone, with_rebuild(build_observed(zone), text)) == text


def test_a_backup_that_is_missing_is_waited_for_before_anything_is_made():
    zone = build_new(backupRef={"name": "one"})
    step = plan(zone, ObservedZone(), NOW)
    assert isinstance(step, Wait)
    assert step.reason == "BackupMissing"
    unfinished = build_backup("one", storage=VOLUME, zoneRef={"name": "old"})
    assert plan(zone, ObservedZone(backups=(unfinished,)), NOW) == step
    taken = build_taken("one", "2026-02-01T02:00:00Z", zoneRef={"name": "old"})
    assert isinstance(plan(zone, ObservedZone(backups=(taken,)), NOW), CreateAuthority)


def test_a_backup_reference_brings_its_location_and_storage():
    zone = build_new(backupRef={"name": "one"})
    taken = build_taken("one", "2026-02-01T02:00:00Z", zoneRef={"name": "old"})
    observed = build_begun(zone, backups=(taken,))
    assert json.loads(forced_bootstrap_text(zone, observed))["source"] == taken.status.location
    assert restore_storage(zone, observed) == taken.status.storage


def test_volumes_of_an_earlier_zone_are_not_replaced():
    volume = ObservedVolume("data-zone-0", zone_uuid=UUID)
    step = plan(build_new(), ObservedZone(volumes=(volume,)), NOW)
    assert isinstance(step, Wait)
    assert step.reason == "VolumesKept"


@pytest.mark.parametrize("server", ["zone-0", "zone-1", ""])
@pytest.mark.parametrize("source", [LOCATION, None])
def test_the_daemon_reads_what_the_operator_writes(server, source):
    found = forced_bootstrap.parse(ForcedBootstrap("7f0c-uid", server, source).text())
    assert found is not None
    assert (found.id, found.server, found.source) == ("7f0c-uid", server, source)
    # Every other server sets its database aside, even once no server is named.
    task = forced_bootstrap.decide(found, done="", server="zone-2")
    assert task is forced_bootstrap.Task.MAKE_WAY


def build_task(**spec):
    return OneZoneTask.model_validate(
        {
            "metadata": {"name": "back", "namespace": "front", "uid": "uid-back"},
            "spec": {"zoneRef": {"name": "zone"}, "type": "Restore", "confirm": True, **spec},
            "status": {"startedAt": "2026-03-01T11:59:00Z", "server": "zone-0"},
        }
    )


def test_a_task_restores_from_a_backup_and_its_storage():
    zone = build_zone()
    taken = build_taken("one", "2026-02-01T02:00:00Z")
    task = build_task(backupRef={"name": "one"})
    observed = build_observed(zone, backups=(taken,), tasks=(task,))
    assert source_of_task(zone, observed, task).location == taken.status.location
    assert restore_storage(zone, observed) == taken.status.storage
    assert source_of_task(zone, replace(observed, backups=()), task) is None


@pytest.mark.parametrize(
    ("location", "storage"),
    [("s3://front-end/zone/one.bck", S3), ("file:///backups/zone/one.bck", VOLUME)],
)
def test_a_tasks_location_is_looked_for_in_the_zones_own_storage(location, storage):
    task = build_task(location=location)
    zone = build_zone(backup={"storage": storage})
    observed = build_observed(zone, tasks=(task,))
    assert source_of_task(zone, observed, task).storage == zone.spec.backup.storage
    other = build_zone(backup={"storage": VOLUME if storage is S3 else S3})
    assert source_of_task(other, observed, task).storage is None
