"""Which containers get which key, for an encrypted archive and its standby."""

from datetime import UTC, datetime

from onezone_operator.models.observed import ObservedJob, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.sealing import ObservedSealing
from onezone_operator.reconcile import plan
from onezone_operator.reconcile.steps import CreateAuthority
from onezone_operator.resources.archive import render_archive
from onezone_operator.resources.pod import build_pod_template
from tests.operator.support.sealing import BUCKET, KEY_REFERENCE, SPEC

NOW = datetime(2026, 1, 1, tzinfo=UTC)
STANDBY = {"zoneName": "primary", "storage": BUCKET, **KEY_REFERENCE}


def zone_with(**spec) -> OneZone:
    manifest = {"metadata": {"name": "zone", "namespace": "front", "uid": "1"}, "spec": spec}
    return OneZone.model_validate(manifest).completed(image="oned:1", operator_namespace=None)


def test_the_archive_is_encrypted_only_on_request_and_without_the_recovery_key():
    for encrypted in (False, True):
        zone = zone_with(
            sealing=SPEC["sealing"], archive={"storage": BUCKET, "encrypted": encrypted}
        )
        assert ('ENCRYPT = "YES"' in render_archive(zone)) == encrypted
        assert "recovery" not in str(build_pod_template(zone)).lower()


def test_a_standby_has_the_key_to_start_and_to_follow():
    zone = zone_with(standby=STANDBY)
    pod = build_pod_template(zone, zone.restore.storage, recovery_key=zone.recovery_key)["spec"]
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    assert len(volumes) == len(pod["volumes"])
    for container in (*pod["initContainers"], *pod["containers"]):
        variables = {variable["name"]: variable.get("value") for variable in container["env"]}
        directory, _, file = variables["ONED_RECOVERY_KEY"].rpartition("/")
        (mount,) = (mount for mount in container["volumeMounts"] if mount["mountPath"] == directory)
        secret = volumes[mount["name"]]["secret"]
        assert secret["secretName"] == "onezone-recovery"
        assert secret["items"] == [{"key": "recovery_key", "path": file}]


def test_a_standby_is_created_once_its_key_has_opened_the_archive():
    zone, sealing = zone_with(standby=STANDBY), ObservedSealing({"onezone-recovery": "1"})
    manifests = plan(zone, ObservedZone(sealing=sealing), NOW).manifests
    objects = {(manifest["kind"], "zone"): manifest for manifest in manifests}
    job = plan(zone, ObservedZone(objects, sealing=sealing), NOW).manifest
    command = job["spec"]["template"]["spec"]["containers"][0]["command"]
    assert command == ["onedb", "restore-check", "s3://backups/primary/archive", "--latest"]

    def after(state):
        jobs = (ObservedJob(job["metadata"]["name"], "", state),)
        return plan(zone, ObservedZone(objects, jobs=jobs, sealing=sealing), NOW)

    assert after("Failed").awaited == "SourceRefused"
    assert isinstance(after("Succeeded"), CreateAuthority)
