"""A zone runs where OpenShift's rules apply: the restricted standard, which every test's namespace
enforces, a user ID that the images do not know, and OwnerReferencesPermissionEnforcement.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.e2e import kube, onezones, timeouts
from tests.e2e.buckets import make_secret
from tests.e2e.onezonebackups import CLAIM, STORAGE, manifest, wait_until_taken
from tests.e2e.writer import Writer
from tools.envs import clusters

pytestmark = timeouts.limit(900)

USER = {"runAsUser": 1000680000, "runAsGroup": 0}
IDS = "import os; print(os.getuid(), os.getgid())"
LOG_IN = """
import asyncio, pathlib, asyncssh
from oned.controller.drivers.ssh.login import Login

async def main():
    own, mounted = pathlib.Path("/tmp/ssh"), pathlib.Path("/etc/one/ssh")
    key = asyncssh.generate_private_key("ssh-ed25519")
    own.mkdir()
    (own / "id_ed25519").symlink_to(mounted / "id_ed25519")
    (own / "config").write_text("Port 2222")
    (own / "known_hosts").write_bytes(b"[127.0.0.1]:2222 " + key.export_public_key())
    trusted = str(mounted / "id_ed25519.pub")
    async with asyncssh.listen(
        "127.0.0.1", 2222, server_host_keys=[key], authorized_client_keys=trusted
    ), await Login(own).connect("127.0.0.1") as connection:
        print(connection.get_extra_info("username"))

asyncio.run(main())
"""
"""Logs in with the zone's key, to a server on the pod's loopback."""

RECEIVE_TOKEN = """
import http.server, json, urllib.parse

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        form = self.rfile.read(int(self.headers["Content-Length"])).decode()
        print(json.dumps(dict(urllib.parse.parse_qsl(form))))
        self.send_error(403)

server = http.server.HTTPServer(("127.0.0.1", 8900), Handler)
server.timeout = 45
server.handle_request()
"""
"""Takes the token service's place for one request, on the pod's loopback."""


def documented_spec() -> dict[str, Any]:
    page = (kube.ROOT / "docs" / "how-to" / "pod-rules.md").read_text()
    return dict(yaml.safe_load(re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)[0])["spec"])


def pod(zone: onezones.Zone, name: str) -> dict[str, Any]:
    return dict(kube.kubectl_json("-n", zone.namespace, "get", "pod", name))


@pytest.fixture
def enforced(namespace: str) -> None:
    """Check that the cluster has the admission plugin, with a user who lacks its right."""
    where = ("-n", namespace)
    kube.kubectl(*where, "create", "role", "maps", "--verb=create", "--resource=configmaps")
    kube.kubectl(*where, "create", "rolebinding", "maps", "--role=maps", "--user=tenant")
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "1", "blockOwnerDeletion": True}
    metadata = {"name": "owned", "ownerReferences": [owner]}
    owned = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    with pytest.raises(kube.CommandFailed, match="cannot set blockOwnerDeletion"):
        kube.kubectl(*where, "create", "--as=tenant", "--dry-run=server", "-f", "-", stdin=owned)


@pytest.fixture
def foreign_operator(cluster: clusters.Cluster) -> Iterator[None]:
    """The operator runs under the same unknown user."""
    helm = ("helm", "-n", clusters.NAMESPACE)
    slowly = {"seconds": timeouts.OPERATOR_READY}
    values = [f"--set={name}={value}" for name, value in USER.items()]
    kube.run(
        *helm, "upgrade", clusters.RELEASE, clusters.CHART, "--reuse-values", *values, **slowly
    )
    try:
        operator = ("-n", clusters.NAMESPACE, kube.OPERATOR_DEPLOYMENT)
        kube.kubectl("rollout", "status", *operator, **slowly)
        kube.wait_until(
            "the operator runs as that user",
            lambda: kube.kubectl("exec", *operator, "--", "python3", "-c", IDS) == "1000680000 0\n",
            timeouts.STEP,
        )
        yield
    finally:
        kube.run(*helm, "rollback", clusters.RELEASE, "--wait", **slowly)
        kube.scale_operator(1)


@pytest.mark.alone
@pytest.mark.usefixtures("enforced", "foreign_operator")
def test_a_zone_under_the_rules_of_openshift(namespace: str) -> None:
    where = ("-n", namespace)
    make_secret(namespace, "onezone-chat", {"token": "secret"})
    kube.kubectl(*where, "create", "configmap", "onezone-site", "--from-literal=name=Madrid")
    kube.apply(CLAIM, *where)
    spec = documented_spec()
    spec["pods"] |= USER
    zone = onezones.make(namespace, manifest("zone", **spec), 3)
    for server in zone.pods():
        assert zone.python(server, IDS) == "1000680000 0\n"
        assert pod(zone, server)["metadata"]["labels"]["example.org/team"] == "cloud"
    read = "import os; print(os.environ['CHAT_TOKEN'], open('/mnt/site/name').read())"
    assert zone.python("zone-0", read) == "secret Madrid\n"
    assert zone.python("zone-0", LOG_IN) == "oneadmin\n"

    kube.step("a backup's Job, owned by its OneZoneBackup")
    backup = {"apiVersion": "onezone.dev/v1alpha1", "kind": "OneZoneBackup"}
    backup |= {"metadata": {"name": "now"}}
    kube.apply(backup | {"spec": {"zoneRef": {"name": "zone"}, "storage": STORAGE}}, *where)
    assert wait_until_taken(namespace, "now")["verified"] is True
    jobs = kube.kubectl_json(*where, "get", "pods", "-l", "onezone.dev/backup,example.org/team")
    assert jobs["items"][0]["spec"]["securityContext"].items() >= USER.items()

    kube.step("objects without an owner are adopted, and settings are removed")
    orphans = ["configmap/zone-config", "serviceaccount/zone", "role/zone", "rolebinding/zone"]
    orphans += ["pdb/zone", "endpointslice/zone-leader", "service/zone-any"]
    for name in orphans:
        kube.kubectl(
            *where, "patch", name, "--type=merge", '-p={"metadata":{"ownerReferences":[]}}'
        )
    with Writer(zone) as writer:
        zone.patch(
            pods={"labels": None, "env": None, "volumes": None},
            storage={"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}},
        )
        zone.wait_until_ready(3, timeouts.ZONE_READY * 2)
        writer.wait_for_writes(10, timeouts.FAILOVER)
    writer.assert_nothing_lost()
    assert zone.get()["metadata"]["finalizers"] == ["onezone.dev/delete-data"]
    for name in orphans:
        found = json.loads(kube.kubectl(*where, "get", name, "-o", "json"))
        assert found["metadata"]["ownerReferences"][0]["name"] == "zone", name
    for server in zone.pods():
        text = json.dumps(pod(zone, server) | {"status": None})
        assert not re.search("example.org/team|CHAT_TOKEN|/mnt/site", text)


@pytest.mark.usefixtures("nodes")
def test_another_user_takes_over_a_volume_and_presents_its_token(namespace: str) -> None:
    """The kubelet does not apply fsGroup to kind's volumes, so the test does it in its place."""
    zone = onezones.make(namespace, manifest("zone"), 1)
    with Writer(zone) as writer:
        writer.wait_for_writes(10, timeouts.FAILOVER)
    node = zone.node_of("zone-0")
    claim = kube.kubectl_json("-n", namespace, "get", "pvc", "data-zone-0")
    volume = json.loads(kube.kubectl("get", "pv", claim["spec"]["volumeName"], "-o", "json"))
    path = volume["spec"]["hostPath"]["path"]

    zone.patch(pods=USER)
    kube.wait_until(
        "the server says that it may not open its database",
        lambda: re.search(
            r"/var/lib/one/\S+.*Permission denied",
            kube.kubectl("-n", namespace, "logs", "zone-0", "--all-containers", "--ignore-errors"),
        ),
        timeouts.STEP,
    )
    kube.docker("exec", node, "chgrp", "-R", USER["runAsUser"], path)
    kube.docker("exec", node, "chmod", "-R", "g+rwX", path)
    role = "arn:aws:iam::123456789012:role/zone"
    store = {"bucket": "archive", "endpoint": "http://127.0.0.1:8900"}
    zone.patch(archive={"storage": {"s3": store | {"webIdentity": {"roleArn": role}}}})
    kube.wait_until(
        "the server runs again",
        lambda: "AWS_ROLE_ARN" in str(found := pod(zone, "zone-0")) and kube.is_ready(found),
        timeouts.SERVER_BACK,
    )
    assert writer.acknowledged.items() <= zone.documents("zone-0").items()

    form = json.loads(zone.python("zone-0", RECEIVE_TOKEN))
    assert form["RoleArn"] == role

    def user_for(*audiences: str) -> str:
        spec = {"token": form["WebIdentityToken"], "audiences": audiences}
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec}
        answer = kube.kubectl("create", "-f", "-", "-o", "json", stdin=json.dumps(review))
        return str(json.loads(answer)["status"]["user"].get("username", ""))

    assert user_for("sts.amazonaws.com") == f"system:serviceaccount:{namespace}:zone"
    assert user_for() == "", "it must be no login to Kubernetes"
