"""spec.bootstrap.import stops after its dry run, and imports only what was approved."""

import json
import re
from dataclasses import replace

import pytest
from click.testing import CliRunner

from lab.opennebula import Database
from oned.cli.server.onedb import onedb
from onezone_operator import naming
from onezone_operator.models.import_report import parse_import_report
from onezone_operator.reconcile import build_status, plan
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.importing import build_dry_run_job, build_import_container
from onezone_operator.resources.policies import build_policies
from tests.operator.support.backups import FOUND
from tests.operator.support.cluster import ZONE
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone
from tests.operator.support.operations import IMPORT, OLD_KEY
from tests.operator.support.world import World

MYSQL = {
    "mysql": {"host": "fd00::3", "user": "a@b", "passwordSecretRef": {"name": "onezone-old"}},
    "oneKeySecretRef": {"name": "onezone-old"},
}
S3 = IMPORT | {
    "storage": {
        "s3": {
            "bucket": "old",
            "prefix": "dumps",
            "endpoint": "http://store:9000",
            "credentialsSecretRef": {"name": "onezone-s3"},
        }
    }
}
FINDING = {"severity": "unsupported", "kind": "HOST", "id": 7, "name": "esx", "problem": "vcenter"}


async def settle(world, passes=10):
    """Reconcile, and return what the zone then waits for."""
    for _ in range(passes):
        await world.run_pass()
        world.step()
    return world.zone().status.plan.waiting_for


def declared():
    world = World()
    world.put("Secret", "onezone-old", {"data": OLD_KEY})
    world.declare(replicas=1, bootstrap={"import": IMPORT})
    return world


def kinds(world):
    return sorted(kind for kind, name in world.objects if name.startswith(f"{ZONE}-"))


def repeat_dry_run(world):
    job = world.zone().status.import_.job
    del world.objects["Job", job], world.job_pods[job]


async def test_nothing_is_created_until_the_digest_is_approved():
    world = declared()
    assert await settle(world) == "ImportApproval"
    status = world.zone().status
    assert (status.import_.phase, status.import_.version) == ("AwaitingApproval", "7.0.0")
    assert {each.kind: each.count for each in status.import_.objects} == FOUND["objects"]
    assert f"approve-import={FOUND['digest']}" in status.plan.message
    assert status.condition("Degraded").status == "False"

    metadata = world.objects[naming.KIND, ZONE]["metadata"]
    metadata["annotations"] = {naming.APPROVE_IMPORT_ANNOTATION: "true"}
    writes = world.writes
    assert await settle(world) == "ImportApproval"
    assert (kinds(world), world.writes) == (["ConfigMap", "Job"], writes)

    world.approve_import()
    world.down.add("zone-0")
    assert await settle(world) == "SeedStarting"
    first, second = world.objects["StatefulSet", ZONE]["spec"]["template"]["spec"]["initContainers"]
    source = json.loads(world.objects["Pod", "zone-0"]["founding"])["source"]
    assert {f"--approve={FOUND['digest']}", f"--to={source}"} <= set(first["command"])
    assert second["command"][-4:-2] == ["onedb", "prepare"]


async def test_a_refusal_cannot_be_approved_and_a_new_spec_is_checked_again():
    world = declared()
    world.import_report = {"status": "refused", **FOUND, "findings": [FINDING], "omitted": 4}
    metadata = world.objects[naming.KIND, ZONE]["metadata"]
    metadata["annotations"] = {naming.APPROVE_IMPORT_ANNOTATION: FOUND["digest"]}
    assert await settle(world) == "ImportRefused"
    status = world.zone().status.import_
    assert (status.findings[0].object, status.omitted) == ("HOST 7 (esx)", 4)

    world.import_report = {"status": "ready", **FOUND, "digest": "ff"}
    world.declare(bootstrap={"import": IMPORT | {"keepUnsupported": True}})
    assert await settle(world) == "ImportApproval"
    job = world.objects["Job", world.zone().status.import_.job]
    assert "--keep-unsupported" in job["spec"]["template"]["spec"]["containers"][0]["command"]


async def test_a_failed_dry_run_is_repeated_when_its_job_is_deleted():
    world = declared()
    world.import_report = {"status": "failed", "error": "one.db is truncated"}
    assert await settle(world) == "ImportFailed"
    assert "one.db is truncated" in world.zone().status.plan.message
    world.import_report = {"status": "ready", **FOUND}
    repeat_dry_run(world)
    assert await settle(world) == "ImportApproval"


async def test_a_source_that_changed_needs_another_approval():
    world = declared()
    world.approves_imports, world.down = True, {"zone-0"}
    await settle(world, 14)
    ended = {"terminated": {"exitCode": 1, "message": '{"status": "changed"}'}}
    world.objects["Pod", "zone-0"]["status"]["initContainerStatuses"] = [
        {"name": "import", "state": {"waiting": {}}, "lastState": ended}
    ]
    assert await settle(world, 1) == "ImportFailed"
    assert "has changed since the dry run" in world.zone().status.plan.message

    world.import_report = {"status": "ready", **FOUND, "digest": "ff"}
    repeat_dry_run(world)
    assert await settle(world, 40) == "SeedStarting"
    assert "--approve=ff" in json.dumps(world.objects["StatefulSet", ZONE])
    assert world.is_in_sync()


@pytest.mark.parametrize(
    ("secret", "data", "cause"),
    [
        ("onezone-old", {"other": "YQ=="}, "Secret onezone-old with key one_key"),
        ("zone-auth", {"one_key": "YQ=="}, "zone-auth already has a different one_key"),
    ],
)
async def test_an_unusable_key_stops_everything(secret, data, cause):
    world = declared()
    world.put("Secret", secret, {"data": data, "metadata": {"labels": naming.object_labels(ZONE)}})
    assert await settle(world) == "ImportSecretUnusable"
    assert cause in world.zone().status.plan.message
    assert "Job" not in kinds(world)


@pytest.mark.parametrize(
    ("source", "location", "port"),
    [
        (MYSQL, "mysql://a%40b@[fd00::3]:3306/opennebula", 3306),
        (
            MYSQL | {"mysql": MYSQL["mysql"] | {"insecure": True}},
            "mysql://a%40b@[fd00::3]:3306/opennebula?insecure=yes",
            3306,
        ),
        (S3, "s3://old/dumps/one.db", 9000),
    ],
)
def test_policies_let_the_source_be_read_until_it_is_imported(source, location, port):
    spec = {"bootstrap": {"import": source}, "networkPolicy": {"enabled": True}}
    zone = build_zone(status={"bootstrapped": False}, **spec)
    template = build_dry_run_job(zone, zone.pending_import)["spec"]["template"]
    assert template["spec"]["containers"][0]["command"][2] == location
    rule = {"ports": [{"port": port, "protocol": "TCP"}]}
    servers, jobs = (policy["spec"] for policy in build_policies(zone))
    assert jobs["podSelector"]["matchLabels"].items() <= template["metadata"]["labels"].items()
    assert rule in servers["egress"]
    assert rule in jobs["egress"]
    assert all(rule not in each["spec"]["egress"] for each in build_policies(build_zone(**spec)))


def test_the_daemon_runs_the_commands_and_its_report_is_understood(tmp_path):
    def run(container):
        """With the container's root in tmp_path."""
        words = [re.sub("(=|file://)/", rf"\1{tmp_path}/", it) for it in container["command"][1:]]
        CliRunner().invoke(onedb, words, catch_exceptions=False)
        return parse_import_report((tmp_path / "dev/termination-log").read_text(), fallback="")

    source = IMPORT | {"keepUnsupported": True, "onedConfSecretRef": {"name": "onezone-old"}}
    zone = build_zone(status={"bootstrapped": False}, bootstrap={"import": source})
    for folder in ("backups", "dev", "etc/one/import", "import"):
        (tmp_path / folder).mkdir(parents=True)
    old = Database()
    old.host("box", vm_mad="lxc")
    old.write_sqlite(tmp_path / "backups/one.db")
    (tmp_path / "etc/one/oned.conf").write_text(build_oned_conf(zone))
    (tmp_path / "etc/one/import/oned.conf").write_text("PORT = 2633")
    (tmp_path / "etc/one/import/one_key").write_text(old.one_key)

    pod = build_dry_run_job(zone, zone.pending_import)["spec"]["template"]["spec"]
    report = run(pod["containers"][0])
    assert (report.status, report.findings[0].subject) == ("ready", "HOST 0 (box)")
    assert run(build_import_container(zone, zone.pending_import, "0" * 16)).status == "changed"
    for _ in range(2):  # a pod may run its init containers again
        assert (
            run(build_import_container(zone, zone.pending_import, report.digest)).status
            == "imported"
        )
    assert (tmp_path / "import/zone.bck").exists()


def test_the_status_says_when_a_zone_is_not_activated():
    zone = build_zone()
    verdicts = []
    for phase in ("active", "inactive", "", "activating", "active"):
        reports = {name: replace(it, activation=phase) for name, it in build_reports().items()}
        observed = build_observed(zone, reports=reports)
        status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
        zone = zone.model_copy(update={"status": status})
        assert ("onezone activate" in status.plan.message) == (phase == "inactive")
        verdicts.append(found.reason if (found := status.condition("Activated")) else None)
    assert verdicts == [None, "NotActivated", "NotActivated", "Activating", "Active"]
