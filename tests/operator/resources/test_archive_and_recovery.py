"""spec.archive, and restores to a point in time: what the servers get, and what a task checks."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest
from pydantic import ValidationError

from oned.config import parse_config
from oned.server import forced_bootstrap
from oned.storage.archive import timestamps
from oned.storage.archive.targets import Target
from onezone_operator.config import Allowed
from onezone_operator.models.observed import ObservedStatefulSet, ReportedArchive
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.bootstrap.restore import forced_bootstrap_text
from onezone_operator.reconcile.steps import ApplyObjects, ReportTask
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies
from tests.operator.support.backup_facts import S3, VOLUME
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone
from tests.operator.support.restore_facts import build_begun, build_new, with_rebuild

HISTORY, EARLIER = "0a1b2c3d-11111111-22222222", "0a1b2c3d-11111111-11111111"
WINDOW = ReportedArchive(HISTORY, NOW - timedelta(days=1), 3, is_failing=False)
RECENT = (NOW - timedelta(hours=1)).isoformat()
LONG_AGO = (NOW - timedelta(days=2)).isoformat()


def build_task(point, **status):
    spec = {"zoneRef": {"name": "zone"}, "type": "Restore", "confirm": True, "archive": point}
    metadata = {"name": "back", "namespace": "front", "uid": "uid-back"}
    return OneZoneTask.model_validate({"metadata": metadata, "spec": spec, "status": status})


def planned_status(zone, point, window=WINDOW):
    reports = {
        name: replace(each, archive=window if each.state == "leader" else None)
        for name, each in build_reports(3).items()
    }
    step = plan(zone, build_observed(zone, reports=reports, tasks=(build_task(point),)), NOW)
    assert isinstance(step, ReportTask)
    return step.status


def planned_rebuild(zone, observed):
    """What the ConfigMap gets, once the pod template has the archive's storage."""
    for _ in range(3):
        step = plan(zone, observed, NOW)
        assert isinstance(step, ApplyObjects)
        written = {(each["kind"], each["metadata"]["name"]): each for each in step.manifests}
        key = "ConfigMap", "zone-config"
        if key in written and written[key]["data"] != observed.objects[key]["data"]:
            return written[key]["data"]["founding"]
        observed = replace(observed, objects={**observed.objects, **written})
    raise AssertionError(step)


def test_the_daemon_reads_the_settings_that_the_operator_writes():
    zone = build_zone(archive={"storage": S3, "retentionDays": 2, "baseIntervalHours": 3})
    found = parse_config(build_oned_conf(zone)).archive
    assert found.location == "s3://front-end/zones/zone/archive"
    assert (found.retention_seconds, found.base_interval_seconds) == (172_800, 10_800)
    assert parse_config(build_oned_conf(build_zone())).archive is None


def test_servers_get_the_keys_of_the_bucket_and_may_connect_to_it():
    storage = {"s3": S3["s3"] | {"endpoint": "https://s3.example.com:9443"}}
    zone = build_zone(archive={"storage": storage}, networkPolicy={"enabled": True})
    (server,) = build_pod_template(zone)["spec"]["containers"]
    key = next(each for each in server["env"] if each["name"] == "AWS_SECRET_ACCESS_KEY")
    assert "secretKeyRef" in key["valueFrom"]
    servers, _ = build_policies(zone)
    assert {"ports": [{"port": 9443, "protocol": "TCP"}]} in servers["spec"]["egress"]


@pytest.mark.parametrize("storage", [S3, VOLUME])
def test_the_storage_must_be_allowed(storage):
    zone = build_zone(archive={"storage": storage})
    step = plan_not_allowed(zone, build_observed(zone, allowed=Allowed(images=("*",))))
    assert step.message.startswith("spec.archive.storage")


def test_a_server_mounts_only_its_own_folder_and_a_restore_shares_the_claim():
    zone = build_zone(archive={"storage": VOLUME})
    pod = build_pod_template(zone, zone.spec.archive.storage)["spec"]
    folder = "front/zone/archive"
    own = {"name": "archive", "mountPath": f"/backups/{folder}", "subPath": folder}
    assert own in pod["containers"][0]["volumeMounts"]
    assert parse_config(build_oned_conf(zone)).archive.location == f"file:///backups/{folder}"
    whole = {"name": "archive", "mountPath": "/backups", "readOnly": True}
    assert whole in pod["initContainers"][0]["volumeMounts"]
    assert [it["name"] for it in pod["volumes"] if "persistentVolumeClaim" in it] == ["archive"]


@pytest.mark.parametrize(
    ("point", "target"),
    [
        (
            {"time": "2026-03-01T13:00:00.5+01:00"},
            Target(timestamps.parse("2026-03-01T12:00:00.5Z")),
        ),
        ({"index": 7, "history": HISTORY}, Target(index=7, history=HISTORY)),
        ({"latest": True}, Target()),
    ],
)
def test_a_new_zone_begins_at_a_point_in_the_archive_of_another(point, target):
    zone = build_new(archive={"zoneName": "old", **point}, storage=S3)
    request = forced_bootstrap.parse(forced_bootstrap_text(zone, build_begun(zone)))
    assert (request.source, request.target()) == ("s3://front-end/zones/old/archive", target)


@pytest.mark.parametrize("time", ["2026-03-01T12:00:00", "2026-03-01", "2026-03-01 12:00:00Z"])
def test_a_time_needs_its_offset(time):
    with pytest.raises(ValidationError):
        build_task({"time": time})


def test_a_task_restores_the_present_history_and_forgets_the_target_afterwards():
    zone, point = build_zone(archive={"storage": S3}), {"time": RECENT}
    status = planned_status(zone, point)
    assert (status.history, status.location) == (HISTORY, "s3://front-end/zones/zone/archive")
    assert any(f"after {RECENT} is lost" in each for each in status.preview)

    task = build_task(point, **status.model_dump(by_alias=True, exclude_none=True))
    stopped = ObservedStatefulSet(0, "n", True)
    observed = replace(
        build_observed(zone, reports={}, tasks=(task,)), pods=(), statefulset=stopped, route=None
    )
    text = planned_rebuild(zone, observed)
    assert forced_bootstrap.parse(text).target() == Target(
        timestamps.parse(RECENT), history=HISTORY
    )

    done = json.loads(
        planned_rebuild(zone, with_rebuild(build_observed(zone, tasks=(task,)), text))
    )
    assert done == {"id": "uid-back", "server": "", "source": status.location}


@pytest.mark.parametrize(
    ("point", "window", "reason"),
    [
        ({"time": (NOW + timedelta(hours=1)).isoformat()}, WINDOW, "is in the future"),
        ({"time": LONG_AGO}, WINDOW, "can be restored from entry 3"),
        ({"index": 2}, WINDOW, "can be restored from entry 3"),
        ({"index": 10**9}, WINDOW, "has no entry"),
        ({"latest": True}, replace(WINDOW, is_failing=True), "not up to date"),
    ],
)
def test_no_server_is_stopped_for_a_point_that_the_archive_lacks(point, window, reason):
    status = planned_status(build_zone(archive={"storage": S3}), point, window)
    assert (reason in status.message, status.started_at) == (True, None)


def test_an_earlier_history_can_be_named_but_the_zone_needs_an_archive():
    point = {"time": LONG_AGO, "history": EARLIER}
    assert planned_status(build_zone(archive={"storage": S3}), point).history == EARLIER
    assert planned_status(build_zone(), point).message == "The zone has no spec.archive"
