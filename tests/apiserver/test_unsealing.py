"""A real API server completes a OneZone from a sealed backup, under the chart's roles.

No pod runs here, so the test runs the Job's command itself, with the token of the Job's account.
"""

import base64
import json
import shutil
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from oned.cli.server.onedb import onedb, restore_check
from oned.raft.types import Configuration, ServerId
from oned.storage import backup
from oned.storage.bootstrap import bootstrap_change
from oned.storage.sealed import backups
from oned.storage.sealed.keys import RecoveryKey
from oned.storage.store import Store
from onezone_operator.models.sealing import BUNDLE_KEY, Bundle, SavedObject
from tests.apiserver.chart_roles import SYSTEM, install, render, used_by

NAMESPACE = "unsealing"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
RESTORE = {
    "location": "file:///backups/zone.sealed.bck",
    "storage": {"volume": {"claimName": "onezone-backups"}},
    "recoveryKeySecretRef": {"name": "onezone-recovery"},
}
AUTH = {"one_auth": base64.b64encode(b"oneadmin:old").decode(), "one_key": "a2V5"}
BUNDLE = Bundle(
    zone="zone",
    spec={
        "replicas": 2,
        "logLevel": "debug",
        "tls": {"enabled": True},
        "resources": {"limits": {"cpu": "2"}},
        "hooks": {"configMapRef": {"name": "onezone-hooks"}},
    },
    own={"auth": AUTH},
    objects=[SavedObject(kind="ConfigMap", name="onezone-hooks", binary_data={"run": "AAE="})],
)


def plain_backup(directory: Path) -> Path:
    content = bootstrap_change(
        oneadmin=("oneadmin", "old"),
        serveradmin_password="old",
        zone_endpoint="",
        server=None,
        now=1,
    )
    with closing(Store(directory / "one.db")) as store:
        store.bootstrap(
            content, zone_uuid="", server_id=ServerId(-1), configuration=Configuration(())
        )
    backup.write(directory / "one.db", directory / "plain.bck")
    return directory / "plain.bck"


def run_job(lab: Lab, key: RecoveryKey, directory: Path, patch: pytest.MonkeyPatch) -> None:
    jobs = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs"
    wait_until(lambda: lab.api.request("GET", jobs)["items"], "the Job exists", 60)
    pod = lab.api.request("GET", jobs)["items"][0]["spec"]["template"]["spec"]
    manifest = backups.Manifest(files={f"kubernetes/{BUNDLE_KEY}": backups.File(BUNDLE.pack())})
    backups.seal(
        plain_backup(directory), directory / "zone.sealed.bck", manifest, key.sealing_keys()[0]
    )
    cluster = json.loads(lab.api.kubeconfig("job").read_text())["clusters"][0]["cluster"]
    shutil.copy(cluster["certificate-authority"], directory / "ca.crt")
    (directory / "token").write_text(lab.api.token(NAMESPACE, pod["serviceAccountName"]))
    (directory / "namespace").write_text(NAMESPACE)
    (directory / "key").write_text(key.text())
    patch.setattr(restore_check, "SERVICE_ACCOUNT", directory)
    server = urlsplit(lab.api.url)
    variables = {
        "KUBERNETES_SERVICE_HOST": server.hostname,
        "KUBERNETES_SERVICE_PORT": str(server.port),
        "ONED_RECOVERY_KEY": str(directory / "key"),
    }
    _, name, *words = pod["containers"][0]["command"]
    words = [word.replace("/backups", str(directory)) for word in words]
    result = CliRunner().invoke(onedb.commands[name], words, env=variables, catch_exceptions=False)
    assert result.exit_code == 0, result.output


def test_the_saved_spec_is_validated_and_a_stated_default_wins(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def zone() -> Any:
        return lab.zone(NAMESPACE, "zone")

    lab.api.make_namespace(NAMESPACE)
    account = install(lab, render("unsealing", [NAMESPACE]))
    user = f"system:serviceaccount:{SYSTEM}:{account}"
    login = lab.api.kubeconfig(user, token=lab.api.token(SYSTEM, account))
    key = RecoveryKey.generate()
    secret = {"metadata": {"name": "onezone-recovery"}, "stringData": {"recovery_key": key.text()}}
    lab.api.request("POST", f"{CORE}/secrets", secret)
    stated = {"bootstrap": {"restore": RESTORE}, "logLevel": "info"}
    lab.declare(NAMESPACE, "zone", **stated)
    operator = lab.operator(
        "unsealing",
        kubeconfig=login,
        namespaces=NAMESPACE,
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    try:
        run_job(lab, key, tmp_path, monkeypatch)
        wait_until(lambda: "must be odd" in zone()["status"]["plan"]["message"], "a refusal", 30)
        assert lab.api.find(f"{CORE}/secrets/zone-auth") is None

        lab.declare(NAMESPACE, "zone", **stated, replicas=3)
        wait_until(lambda: not lab.api.find(f"{CORE}/secrets/zone-unsealed"), "its use", 60)
        lab.declare(NAMESPACE, "zone", **stated, replicas=3)  # as GitOps does
        spec = zone()["spec"]
    finally:
        lab.end(operator)
        lab.api.request(
            "DELETE", f"/apis/onezone.dev/v1alpha1/namespaces/{NAMESPACE}/onezones/zone"
        )
    assert (spec["replicas"], spec["logLevel"], spec["tls"]["enabled"]) == (3, "info", True)
    assert spec["resources"]["limits"] == {"cpu": "2"}
    assert lab.api.find(f"{CORE}/secrets/zone-auth")["data"] == AUTH
    assert lab.api.find(f"{CORE}/configmaps/onezone-hooks")["binaryData"] == {"run": "AAE="}
    used, refused = used_by(lab, user)
    assert ("onezones", "patch") in used
    assert not refused
