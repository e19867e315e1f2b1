"""Whatever is deleted, a zone returns with its data and keys, or stalls with advice that works."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.e2e import https, kube, onezones, timeouts
from tests.e2e.plugin import onezone
from tests.e2e.writer import Writer

pytestmark = [timeouts.limit(1200), pytest.mark.alone]

SECONDS = 600
DELETE = {"whenDeleted": "Delete", "whenScaled": "Delete"}
DERIVED = "statefulset,service,configmap,serviceaccount,role,rolebinding,poddisruptionbudget"
PAGE = (kube.ROOT / "docs/how-to/lost-objects.md").read_text()
REBIND = re.findall(r"(?s)```sh\n(.*?)```", PAGE.partition("### Bring a volume back")[2])


def delete(zone: onezones.Zone, *words: str) -> None:
    kube.kubectl("-n", zone.namespace, "delete", "--wait=false", *words)


def keys(zone: onezones.Zone, *names: str) -> list[dict[str, bytes]]:
    return [https.secret(zone, f"zone-{name}") for name in names]


def volumes(zone: onezones.Zone) -> set[str]:
    claims = kube.kubectl_json("-n", zone.namespace, "get", "pvc", "-l", "onezone.dev/zone=zone")
    return {claim["metadata"]["uid"] for claim in claims["items"]}


def in_server(zone: onezones.Zone, *command: str) -> str:
    return kube.kubectl("-n", zone.namespace, "exec", "zone-0", "-c", "oned", "--", *command)


def wait_until_stalled(zone: onezones.Zone, reason: str) -> str:
    def message() -> str:
        stalled = https.condition(zone, "Stalled")
        return stalled["message"] if stalled["reason"] == reason else ""

    return kube.wait_until(f"the zone stalls with {reason}", message, SECONDS)


@contextmanager
def operator_away() -> Iterator[None]:
    kube.scale_operator(0)
    try:
        yield
    finally:
        kube.scale_operator(1)


def test_a_running_zone_loses_each_kind_and_nothing_else(namespace: str) -> None:
    manifest = onezones.example("three-servers")
    manifest["spec"].setdefault("storage", {})["persistentVolumeClaimRetentionPolicy"] = DELETE
    zone = onezones.make(namespace, manifest, 3)
    before, claims = keys(zone, "auth", "ssh", "ca"), volumes(zone)
    with Writer(zone) as writer:
        delete(zone, "secret", "--all")
        kube.wait_until(
            "the keys are back", lambda: keys(zone, "auth", "ssh", "ca") == before, timeouts.STEP
        )
        delete(zone, "pvc", "--all")
        kube.wait_until("every volume is new", lambda: not claims & volumes(zone), SECONDS)
        zone.wait_until_ready(3, SECONDS)
        writer.assert_nothing_lost()

    claims, documents = volumes(zone), zone.documents("zone-0")
    delete(zone, DERIVED, "-l", "onezone.dev/zone=zone")
    kube.wait_until("it is noticed", lambda: zone.get()["status"]["readyServers"] != "3/3", SECONDS)
    zone.wait_until_ready(3, SECONDS)
    assert (volumes(zone), zone.documents("zone-0")) == (claims, documents)
    assert keys(zone, "auth", "ssh", "ca") == before

    zone.patch(replicas=1)
    kube.wait_until("only one volume is left", lambda: len(volumes(zone)) == 1, SECONDS)
    delete(zone, "onezone", "zone")
    kube.wait_until("it goes with its zone", lambda: not volumes(zone), SECONDS)


def test_the_advice_brings_back_the_keys_and_the_only_volume(
    namespace: str, tmp_path: Path
) -> None:
    zone = onezones.make(namespace, onezones.shown_example("three-servers"), 1)
    in_server(zone, "oneuser", "create", "alice", "her-password")
    onezone(zone, "take-key", "zone", tmp_path / "zone.key")
    onezone(zone, "backup", "zone", seconds=SECONDS)
    before = keys(zone, "auth", "ssh", "ca")
    with operator_away():
        delete(zone, "secret", "zone-auth", "zone-peers", "zone-ssh", "zone-ca", "zone-tls")
    assert "restore-keys" in wait_until_stalled(zone, "CredentialsMissing")
    onezone(zone, "restore-keys", "zone", code=1)
    assert keys(zone, "auth") == before[:1]
    onezone(zone, "download", "zone", tmp_path / "zone.bck", seconds=SECONDS)
    files = ("--backup", tmp_path / "zone.bck", "--recovery-key", tmp_path / "zone.key")
    onezone(zone, "restore-keys", "zone", *files)
    zone.wait_until_reconciled(SECONDS)
    assert keys(zone, "auth", "ssh", "ca") == before

    in_server(zone, "oneuser", "passwd", "0", "another-password")
    assert "oned reset-admin" in wait_until_stalled(zone, "LoginRefused")
    in_server(zone, "oned", "reset-admin")
    zone.wait_until_reconciled(SECONDS)

    volume = kube.kubectl_json("-n", namespace, "get", "pvc", "data-zone-0")["spec"]["volumeName"]
    delete(zone, "pvc", "data-zone-0")
    zone.patch(hibernated=True)
    wait_until_stalled(zone, "VolumeNotReplaceable")
    assert "alice" in in_server(zone, "oneuser", "list")
    zone.patch(hibernated=False)
    script = "".join(REBIND).replace("VOLUME", volume).replace("--replicas 3", "--replicas 1")
    prelude = f'kubectl() {{ command kubectl "$@" -n {namespace}; }}\n'
    kube.run("bash", "-euc", prelude + script, seconds=SECONDS)
    zone.wait_until_ready(1, SECONDS)
    assert "alice" in in_server(zone, "oneuser", "list")

    policy = '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}'
    kube.kubectl("patch", "pv", volume, "-p", policy)
    delete(zone, "pvc/data-zone-0", "pod/zone-0")
    assert "kubectl onezone restore zone" in wait_until_stalled(zone, "DataLost")
    key = f"--from-file=recovery_key={tmp_path / 'zone.key'}"
    kube.kubectl("-n", namespace, "create", "secret", "generic", "onezone-recovery", key)
    backups = kube.kubectl_json("-n", namespace, "get", "onezonebackups")["items"]
    newest = max(backups, key=lambda it: it["status"]["startedAt"])["metadata"]["name"]
    restore = ("--backup", newest, "--recovery-key-secret", "onezone-recovery", "--confirm")
    onezone(zone, "restore", "zone", *restore, seconds=SECONDS)
    zone.wait_until_reconciled(SECONDS)
    assert "alice" in in_server(zone, "oneuser", "list")
