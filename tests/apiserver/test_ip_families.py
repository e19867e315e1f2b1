"""The leader's Service and its slices on real API servers, with one IP family and with two."""

import asyncio
import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from lab.operatorlab.apiserver import ApiServer
from lab.operatorlab.lab import Lab
from lab.processes import BenchmarkError, wait_until
from oned.config import Environment
from oned.leader_hooks.kubernetes import KubernetesHook
from oned.leader_hooks.resident import Occasion, Side
from onezone_operator.kube.interface import KINDS
from onezone_operator.resources import services
from onezone_operator.resources.drift import find_drift
from tests.operator.support.facts import build_zone

NAMESPACE = build_zone().namespace
ADDRESSES = "metallb.io/loadBalancerIPs"
BOTH = "192.0.2.10,2001:db8::10"


@pytest.fixture(scope="module")
def dual_stack() -> Iterator[ApiServer]:
    with ApiServer(audit=False, service_networks="10.96.0.0/16,fd00:96::/112") as api:
        api.make_namespace(NAMESPACE)
        yield api


def apply(api: ApiServer, manifest: dict[str, Any]) -> Any:
    del manifest["metadata"]["ownerReferences"]
    path = KINDS[manifest["kind"]].path(NAMESPACE, manifest["metadata"]["name"])
    stored = api.apply(path, manifest)
    assert not find_drift(manifest, stored)
    return stored


def expose(api: ApiServer, **endpoint: Any) -> Any:
    zone = build_zone(endpoint={"type": "LoadBalancer", **endpoint})
    return apply(api, services.build_leader_service(zone))


def test_a_second_address_never_reaches_metallb_on_an_ipv4_cluster(lab: Lab):
    lab.api.make_namespace(NAMESPACE)
    assert expose(lab.api, ipFamilyPolicy="PreferDualStack")["spec"]["ipFamilies"] == ["IPv4"]
    expose(lab.api, metallb={"address": "192.0.2.10"})
    with pytest.raises(BenchmarkError, match="not configured for dual-stack"):
        expose(lab.api, metallb={"address": BOTH})
    stored = lab.api.find(KINDS["Service"].path(NAMESPACE, "zone"))
    assert stored["metadata"]["annotations"][ADDRESSES] == "192.0.2.10"


@pytest.mark.parametrize(
    "endpoint",
    [
        {"metallb": {"address": BOTH}, "loadBalancerSourceRanges": ["2001:db8::/64"]},
        {"ipFamilies": ["IPv4", "IPv6"]},
        {"ipFamilies": ["IPv4"], "ipFamilyPolicy": "RequireDualStack"},
        {"ipFamilies": ["IPv4"], "ipFamilyPolicy": "PreferDualStack"},
        {"ipFamilyPolicy": "PreferDualStack"},
    ],
)
def test_a_family_is_added_and_removed_in_place(dual_stack: ApiServer, endpoint: dict[str, Any]):
    before = expose(dual_stack)["spec"]
    for _ in range(2):
        assert expose(dual_stack, **endpoint)["spec"]["ipFamilies"] == ["IPv4", "IPv6"]
    assert expose(dual_stack)["spec"] == before


async def test_the_latest_leader_routes_both_families(dual_stack: ApiServer, tmp_path: Path):
    api, zone = dual_stack, build_zone(endpoint={"ipFamilies": ["IPv4", "IPv6"]})
    slices = services.build_leader_slice(zone), services.build_second_slice(zone)
    for manifest in (*services.build_access(zone), *slices):
        apply(api, manifest)
    token = api.token(NAMESPACE, "zone")
    (tmp_path / "token").write_text(token)
    (cluster,) = json.loads(api.kubeconfig("zone", token=token).read_text())["clusters"]
    shutil.copy(cluster["cluster"]["certificate-authority"], tmp_path / "ca.crt")
    paths = [KINDS["EndpointSlice"].path(NAMESPACE, name) for name in services.slice_names(zone)]

    def routed() -> list[str]:
        return [end["addresses"][0] for path in paths for end in api.find(path)["endpoints"] or ()]

    async def lead(term: int) -> None:
        name, ips = f"zone-{term}", (f"10.0.0.{term}", f"fd00::{term}")
        pod = Environment(name, "", "", "", pod_ip=ips[0], pod_ips=ips, namespace=NAMESPACE)
        hook = KubernetesHook(pod, tmp_path, api.url)
        try:
            await hook.run(["leader", "zone-leader"], Occasion(Side.LEADER, term, term, name))
        finally:
            await hook.close()

    async with asyncio.TaskGroup() as leaders:
        former = leaders.create_task(lead(1))
        await asyncio.to_thread(wait_until, lambda: routed() == ["10.0.0.1", "fd00::1"], "led", 30)
        latest = leaders.create_task(lead(2))
        await asyncio.to_thread(wait_until, lambda: routed() == ["10.0.0.2", "fd00::2"], "led", 30)
        await former
        assert routed() == ["10.0.0.2", "fd00::2"]
        latest.cancel()
