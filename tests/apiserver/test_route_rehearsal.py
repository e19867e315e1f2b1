"""The dry run by which a server learns whether it could write the leader's EndpointSlice."""

import asyncio
import json
import shutil
from pathlib import Path

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from oned.config import Environment
from oned.leader_hooks.kubernetes import KubernetesHook

NAMESPACE = "rehearsal"
RBAC = "rbac.authorization.k8s.io"
SLICE = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices/route"


def test_it_needs_the_right_to_update_and_changes_nothing(lab: Lab, tmp_path: Path) -> None:
    api = lab.api

    def apply(group: str, kind: str, **content: object) -> None:
        root = "api" if group == "v1" else "apis"
        head = {"apiVersion": group, "kind": kind, "metadata": {"name": "route"}}
        api.apply(f"/{root}/{group}/namespaces/{NAMESPACE}/{kind.lower()}s/route", head | content)

    def allow(*verbs: str) -> None:
        rule = {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": verbs}
        apply(f"{RBAC}/v1", "Role", rules=[rule])

    async def rehearse() -> str:
        pod = Environment("zone-1", "", "", "", pod_ip="10.0.0.2", namespace=NAMESPACE)
        hook = KubernetesHook(pod, tmp_path, api.url)
        try:
            return await hook.rehearse(["leader", "route"], afresh=True)
        finally:
            await hook.close()

    api.make_namespace(NAMESPACE)
    apply("v1", "ServiceAccount")
    apply("discovery.k8s.io/v1", "EndpointSlice", addressType="IPv4", endpoints=[])
    allow("get")
    apply(
        f"{RBAC}/v1",
        "RoleBinding",
        roleRef={"apiGroup": RBAC, "kind": "Role", "name": "route"},
        subjects=[{"kind": "ServiceAccount", "name": "route", "namespace": NAMESPACE}],
    )
    token = api.token(NAMESPACE, "route")
    (tmp_path / "token").write_text(token)
    (cluster,) = json.loads(api.kubeconfig("route", token=token).read_text())["clusters"]
    shutil.copy(cluster["cluster"]["certificate-authority"], tmp_path / "ca.crt")
    before = api.find(SLICE)

    wait_until(lambda: "cannot update resource" in asyncio.run(rehearse()), "it is refused", 30)
    allow("get", "update")
    wait_until(lambda: not asyncio.run(rehearse()), "it is allowed", 30)
    assert api.find(SLICE) == before
