"""A OneZone without a word about safety reveals no secret in its network, events or backups.

``tests/hosts/test_no_secret_leaks.py`` does the same with the other ways to make a zone.
"""

import os
from contextlib import closing
from pathlib import Path

import pytest

from oned.storage.sealed.keys import RecoveryKey
from tests import leaks
from tests.e2e import archives, https, kube, onezones, timeouts
from tests.e2e.plugin import onezone
from tests.namespaces import Api

pytestmark = [
    timeouts.limit(900),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root enters a pod's network"),
]

ZONE = {
    "apiVersion": "onezone.dev/v1alpha1",
    "kind": "OneZone",
    "metadata": {"name": "zone"},
    "spec": {
        "events": {"enabled": True},
        "archive": {"storage": archives.STORAGE, "intervalSeconds": 3},
        "scheduling": archives.ON_ONE_NODE,
    },
}


def root_of(node: str) -> Path:
    """Return the path at which this machine sees a node's files."""
    return Path("/proc", kube.docker("inspect", "--format", "{{.State.Pid}}", node), "root")


@pytest.mark.usefixtures("nodes")
def test_a_plain_onezone(namespace: str, tmp_path: Path) -> None:
    with archives.shared_volume(namespace) as (node, path):
        zone = onezones.make(namespace, ZONE, 3)
        zone.wait_until_reconciled()
        onezone(zone, "take-key", "zone", tmp_path / "zone.key")
        pods = {
            name: kube.kubectl_json("-n", namespace, "get", "pod", name) for name in zone.pods()
        }
        processes = (kube.process_of_pod(pod["metadata"]["uid"], node) for pod in pods.values())
        networks = [root_of(node) / "proc" / process / "ns/net" for process in processes]
        follower = Api(
            root_of(kube.entry_node()) / "proc/1/ns/net",
            pods[zone.follower()]["status"]["podIP"],
            authority=https.secret(zone, "zone-tls")["ca.crt"].decode(),
            name=kube.node_address(kube.entry_node()),
        )

        def back_up() -> bytes:
            onezone(zone, "backup", "zone", seconds=timeouts.ZONE_READY)
            onezone(zone, "download", "zone", tmp_path / "zone.bck", seconds=timeouts.ZONE_READY)
            return (tmp_path / "zone.bck").read_bytes()

        # A backup is verified with a temporary server, which is called on the pod's loopback.
        with closing(leaks.Capture(*networks, with_loopback=False)) as capture:
            leaks.assert_nothing_leaks(
                leaks.Zone(
                    follower,
                    zone.session(),
                    capture,
                    [(network, leaks.EVENTS_PORT) for network in networks],
                    back_up,
                    root_of(node) / path.lstrip("/"),
                    RecoveryKey.read(tmp_path / "zone.key"),
                )
            )
