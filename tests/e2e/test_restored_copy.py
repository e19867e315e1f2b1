"""Copies of a zone behind NetworkPolicies: beside their original, and after it is gone."""

from typing import Any

from tests.e2e import kube, onezones, timeouts
from tests.e2e.onezonebackups import CLAIM, STORAGE, wait_until_taken
from tests.e2e.plugin import onezone
from tests.e2e.restored_copies import wait_for

pytestmark = timeouts.limit(900)


def make(namespace: str, name: str, **spec: Any) -> onezones.Zone:
    manifest = {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": "OneZone",
        "metadata": {"name": name},
        "spec": {"replicas": 1, "networkPolicy": {"enabled": True}, **spec},
    }
    return onezones.make(namespace, manifest, 1)


def restore(namespace: str, name: str, **options: bool) -> onezones.Zone:
    return make(namespace, name, bootstrap={"restore": {"backupRef": {"name": "now"}, **options}})


def delete(zone: onezones.Zone) -> None:
    words = ("-n", zone.namespace, "delete", "onezone", zone.name, "--cascade=foreground")
    kube.kubectl(*words, seconds=timeouts.DELETED)


def test_a_copy_is_active_only_once_its_original_is_gone(policed: None, namespace: str) -> None:
    kube.apply(CLAIM, "-n", namespace)
    # A restore in place mounts the server's volume and the backups', and both are local to a node.
    node = kube.nodes("!node-role.kubernetes.io/control-plane")[0]
    scheduling = {"nodeSelector": {"kubernetes.io/hostname": node}}
    original = make(namespace, "first", backup={"storage": STORAGE}, scheduling=scheduling)
    kube.apply(
        {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": "OneZoneBackup",
            "metadata": {"name": "now"},
            "spec": {"zoneRef": {"name": "first"}},
        },
        "-n", namespace,
    )  # fmt: skip
    wait_until_taken(namespace, "now")

    beside = restore(namespace, "beside")
    message = wait_for(beside, "NotActivated")
    assert f"answers at https://first-0.first-servers.{namespace}.svc" in message

    # In place, it finds its own server at the original's address.
    onezone(original, "restore", "first", "--backup", "now", "--confirm", "--no-wait")
    done = ("wait", "onezonetask", "--all", "--for=condition=Succeeded", "--timeout=4m")
    kube.kubectl("-n", namespace, *done, seconds=timeouts.ZONE_READY)
    kube.wait_until(
        "the restored zone is active",
        lambda: original.server_status("first-0")["activation"] == "active",
        timeouts.STEP,
    )
    delete(original)

    assert wait_for(beside, "NotActivated") == message
    _, *command = message.split("'")[1].split()
    kube.kubectl("-n", namespace, *command)
    wait_for(beside, "Active")
    delete(beside)

    assert "option 'inactive'" in wait_for(
        restore(namespace, "kept", inactive=True), "NotActivated"
    )
    wait_for(restore(namespace, "successor"), "Active")
