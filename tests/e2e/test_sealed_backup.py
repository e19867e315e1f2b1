"""Sealed backups and an encrypted archive, in a real S3 store."""

from base64 import b64encode
from pathlib import Path
from typing import Any

from oned.storage.sealed.envelope import is_sealed
from onezone_operator.kube.sealing_keys import create_recovery_key
from tests.e2e import buckets, https, kube, onezones, timeouts
from tests.e2e.archives import wait_until_archived
from tests.e2e.onezonebackups import wait_until_taken
from tests.e2e.onezonetasks import Task
from tests.e2e.plugin import onezone
from tests.e2e.restored_copies import wait_for
from tests.e2e.zones_with_buckets import ask, assert_in_none, everything_said, store, zone_of

__all__ = ["store"]  # a fixture

pytestmark = timeouts.limit(1200)

KEY = {"recoveryKeySecretRef": {"name": "onezone-recovery"}}
HOOK = "NAME=greet\nTYPE=state\nRESOURCE=VM\nSTATE=HOLD\nCOMMAND=greet"
IDENTITY = """
import hashlib, pathlib
for name in ("peers/one_key", "ssh/id_ed25519", "ssh/known_hosts", "auth/one_auth", "tls/ca.crt"):
    print(name, hashlib.sha256(pathlib.Path("/etc/one", name).read_bytes()).hexdigest())
"""


def give_key(namespace: str, key: str) -> None:
    buckets.make_secret(namespace, "onezone-recovery", {"recovery_key": key})


def back_up(zone: onezones.Zone, name: str) -> str:
    ask(zone.namespace, name)
    return str(wait_until_taken(zone.namespace, name)["location"])


def pod_uids(zone: onezones.Zone) -> str:
    words = ("get", "pods", *zone.pods(), "-o", "custom-columns=:metadata.uid")
    return kube.kubectl("-n", zone.namespace, *words)


def assert_refused_while_running(zone: onezones.Zone, words: str, **source: Any) -> None:
    before = pod_uids(zone)
    task = Task(zone, "refused", type="Restore", confirm=True, **source, **KEY)
    kube.wait_until("the task fails", lambda: task.outcome() == "False", timeouts.ZONE_READY)
    assert words in task.status()["message"]
    assert pod_uids(zone) == before


def make_original(namespace: str, storage: dict[str, Any], key: Path) -> onezones.Zone:
    metadata = {"name": "onezone-hooks", "namespace": namespace}
    scripts = {"greet": "#!/bin/sh\necho back again\n"}
    kube.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": scripts})
    buckets.make_secret(namespace, "onezone-settings", {"prefix": "02:42"})
    zone = zone_of(
        namespace,
        "first",
        1,
        tls={"enabled": True, "ipAddresses": [kube.node_address(kube.entry_node())]},
        hooks={"configMapRef": {"name": "onezone-hooks"}},
        config={"MAC_PREFIX": {"secretKeyRef": {"name": "onezone-settings", "key": "prefix"}}},
        backup={"storage": storage},
        networkPolicy={"enabled": True},
    )
    onezone(
        zone,
        "known-hosts",
        "first",
        "--add",
        "-",
        stdin=f"kvm-1 {onezone(zone, 'ssh-key', 'first')}",
    )
    onezone(zone, "take-key", "first", key)
    zone.patch(archive={"storage": storage, "intervalSeconds": 2})
    zone.wait_until_reconciled()
    return zone


def test_a_zone_returns_in_an_empty_namespace_from_the_file_and_the_key(
    policed: None, store: buckets.Store, namespace: str, tmp_path: Path
) -> None:
    storage, key = store.storage("sealed"), tmp_path / "zone.key"
    doomed = kube.make_namespace()
    store.make_secrets(doomed)
    lost = make_original(doomed, storage, key)
    client = https.Client(lost, lost.url())
    kube.wait_until("the zone answers", client.is_served, timeouts.STEP)
    client.call("one.hook.allocate", HOOK)
    client.call("one.user.allocate", "alice", "her-password", "core", [])
    location = back_up(lost, "last")
    spec, identity = lost.get()["spec"], lost.python("first-0", IDENTITY)
    kube.kubectl("delete", "namespace", doomed, seconds=timeouts.ZONE_READY)

    store.make_secrets(namespace)
    give_key(namespace, create_recovery_key())
    manifest = onezones.shown_example("restore-sealed")
    manifest["metadata"]["name"] = "first"
    manifest["spec"]["bootstrap"]["restore"] |= {"location": location, "storage": storage}
    manifest["spec"]["replicas"] = 3
    kube.apply(manifest, "-n", namespace)
    zone = onezones.Zone(namespace, "first")
    zone.wait_until_waiting_for("SourceRefused", timeouts.ZONE_READY)
    assert "another recovery key" in zone.get()["status"]["plan"]["message"]
    assert not kube.kubectl("-n", namespace, "get", "pvc,statefulsets", "-o", "name")

    give_key(namespace, key.read_text())
    zone.wait_until_ready(3)
    wait_for(zone, "Active")
    zone.wait_until_reconciled()
    kube.apply(manifest, "-n", namespace)
    returned = zone.get()["spec"]
    assert returned == spec | {"replicas": 3, "bootstrap": returned["bootstrap"]}
    assert {zone.python(server, IDENTITY) for server in zone.pods()} == {identity}
    servers = kube.kubectl("-n", namespace, "get", "pods", *zone.pods(), "-o", "json")
    assert "onezone-recovery" not in servers

    client.url = zone.url()  # It keeps its CA and its password.
    kube.wait_until("the zone answers", client.is_served, timeouts.STEP)
    assert "02:42" in client.call("one.system.config")
    client.call("one.vm.allocate", "CPU=1\nMEMORY=64", True)
    output = b64encode(b"back again\n").decode()
    kube.wait_until(
        "the hook ran", lambda: output in client.call("one.hook.info", 0), timeouts.STEP
    )
    client.session = "alice:her-password"
    assert "alice" in client.call("one.user.info", -1)

    following = back_up(zone, "next")
    file = store.file(location)
    file.write_bytes(file.read_bytes()[:-1])
    assert_refused_while_running(zone, "damaged", location=location)
    task = Task(zone, "back", type="Restore", location=following, confirm=True, **KEY)
    assert "reclaim" in task.wait_until_over(2 * timeouts.SERVER_BACK)
    zone.wait_until_ready(3)

    wait_until_archived(zone)
    index = zone.server_status(zone.leader())["applied"]
    client.call("one.document.allocate", "NAME=late", onezones.DOCUMENT_TYPE)
    task = Task(zone, "earlier", type="Restore", archive={"index": index}, confirm=True, **KEY)
    task.wait_until_over(2 * timeouts.SERVER_BACK)
    zone.wait_until_ready(3)
    kube.wait_until("the zone answers", client.is_served, timeouts.STEP)
    assert "<NAME>late" not in client.call(
        "one.documentpool.info", -2, -1, -1, onezones.DOCUMENT_TYPE
    )
    archived = [*store.file(f"s3://{buckets.BUCKET}/sealed/first/archive").glob("*/*/[0-9]*")]
    assert {is_sealed(path) for path in archived} == {True}

    secrets = [value.decode() for value in https.secret(zone, "first-auth").values()]
    secrets += ["AGE-SECRET-KEY-1", "SIGNING-KEY", "PRIVATE KEY", store.server.secret_key]
    assert_in_none(everything_said(namespace), secrets)
