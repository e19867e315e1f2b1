"""A plain OneZone is protected, and returns from its backup and its key."""

import json
import re
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.e2e import https, kube, onezones, timeouts
from tests.e2e.plugin import onezone
from tools.envs import clusters

pytestmark = [timeouts.limit(1800), pytest.mark.alone]

WHERE = ("--namespace", clusters.NAMESPACE)
SECONDS = 900
ZONE = {
    "apiVersion": "onezone.dev/v1alpha1",
    "kind": "OneZone",
    "metadata": {"name": "zone"},
    "spec": {"replicas": 3},
}
PAGE = (kube.ROOT / "docs/how-to/restore-from-a-file.md").read_text()
(RESTORE,) = re.findall(r"(?s)<!-- restores a zone -->\n```sh\n(.*?)```", PAGE)


@pytest.fixture
def manage(cluster: clusters.Cluster) -> Iterator[Callable[..., None]]:
    """Gives the operator some namespaces, and otherwise the chart's default values."""
    before = json.loads(kube.run("helm", "get", "values", clusters.RELEASE, *WHERE, "-o", "json"))

    def install(values: object) -> None:
        command = ("helm", "upgrade", clusters.RELEASE, clusters.CHART, *WHERE, "--wait")
        kube.run(*command, "--reset-values", "-f", "-", stdin=json.dumps(values), seconds=SECONDS)

    images = {name: before[name] for name in ("image", "onedImage")}
    # Earlier tests leave the zone that they share, and namespaces that are still being deleted.
    others = {"abandonZones": ["e2e-*"]}
    yield lambda *namespaces: install(images | others | {"watchNamespaces": namespaces})
    install(before)


def problems(zone: onezones.Zone) -> set[str]:
    """The zone's notices. Its other problems depend on the machine, such as a slow disk."""
    listed = zone.get()["status"]["problems"]
    return {problem["name"] for problem in listed if problem["severity"] == "notice"}


def in_server(zone: onezones.Zone, *command: str) -> str:
    return kube.kubectl("-n", zone.namespace, "exec", "zone-0", "-c", "oned", "--", *command)


def wait_until_protected(zone: onezones.Zone, *left: str) -> None:
    zone.wait_until_ready(3, SECONDS)
    zone.wait_until_reconciled(SECONDS)
    kube.wait_until(
        "a backup is fresh",
        lambda: https.condition(zone, "BackupReady")["reason"] == "Fresh",
        SECONDS,
    )
    kube.wait_until(f"only {left} is left to do", lambda: problems(zone) == {*left}, timeouts.STEP)
    status = zone.get()["status"]
    assert (status["tls"]["protocols"], status["credentials"]["state"]) == ("HTTPS", "protected")


def fingerprint(zone: onezones.Zone) -> str:
    return str(json.loads(onezone(zone, "status", "zone", "-o", "json"))["fingerprint"])


def test_the_zone_returns_in_an_empty_namespace(
    manage: Callable[..., None], namespace: str, tmp_path: Path
) -> None:
    lost = onezones.Zone(kube.make_namespace(), "zone")
    manage(lost.namespace, namespace)
    kube.apply(ZONE, "-n", lost.namespace)
    wait_until_protected(lost, "recovery_key", "backups_local")
    assert lost.warnings() == []
    assert "take-key" in kube.kubectl("-n", lost.namespace, "get", "onezones")
    authority = https.fingerprint(https.secret(lost, "zone-tls")["ca.crt"])
    assert fingerprint(lost) == authority

    for _ in range(2):
        onezone(lost, "take-key", "zone", tmp_path / "zone.key")
    keys = https.secret(lost, "onezone-zone-sealing")
    assert keys.keys() == {"sealing_key"}
    wait_until_protected(lost, "backups_local")
    in_server(lost, "oneuser", "create", "alice", "her-password")
    onezone(lost, "backup", "zone", seconds=SECONDS)
    onezone(lost, "download", "zone", tmp_path / "zone.bck", seconds=SECONDS)
    assert "exists" in onezone(lost, "download", "zone", tmp_path / "zone.bck", code=2)
    kube.kubectl("delete", "namespace", lost.namespace, seconds=SECONDS)

    shutil.copy(kube.ROOT / "examples/restore-from-file.yaml", tmp_path)
    prelude = (
        f"PATH={Path(sys.executable).parent}:$PATH\n"
        f'kubectl() {{ command kubectl "$@" -n {namespace}; }}\n'
    )
    kube.run("env", "-C", tmp_path, "bash", "-euc", prelude + RESTORE, seconds=SECONDS)
    zone = onezones.Zone(namespace, "zone")
    wait_until_protected(zone, "backups_local")
    assert "alice" in in_server(zone, "oneuser", "list")
    assert fingerprint(zone) == authority
    assert https.secret(zone, "onezone-zone-sealing") == keys
