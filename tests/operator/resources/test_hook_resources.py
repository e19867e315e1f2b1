"""The event port has no login, so it is open only where the OneZone asks for it."""

import pytest

from onezone_operator.models.onezone import OneZone
from onezone_operator.resources import services
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies

ON = {"enabled": True}
SCRIPTS = {"configMapRef": {"name": "onezone-hooks"}}


def zone_with(**spec) -> OneZone:
    return OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image="oned:1", operator_namespace=None)


def ports(part: dict) -> set[int]:
    return {each["port"] for each in part["ports"]}


@pytest.mark.parametrize("kind", ["ClusterIP", "NodePort", "LoadBalancer"])
def test_events_stay_in_the_cluster(kind: str):
    zone = zone_with(events=ON, endpoint={"type": kind})
    assert 'HM_MAD = [ ARGUMENTS = "-p 2101 -b 0.0.0.0" ]\n' in build_oned_conf(zone)
    assert 2101 in ports(services.build_any_service(zone)["spec"])
    leader = ports(services.build_leader_service(zone)["spec"])
    assert leader == ports(services.build_leader_slice(zone))
    assert (2101 in leader) == (kind == "ClusterIP")


@pytest.mark.parametrize("peers", [[], [{"ipBlock": {"cidr": "192.0.2.0/24"}}]])
def test_a_policy_admits_only_listed_subscribers(peers: list):
    rules = ON | {"eventsFrom": peers, "hookPorts": [8081]}
    policy = build_policies(zone_with(events=ON, hooks=SCRIPTS, networkPolicy=rules))[0]["spec"]
    assert [it for rule in policy["ingress"] if 2101 in ports(rule) for it in rule["from"]] == peers
    assert {8081} in map(ports, policy["egress"])


def test_scripts_are_mounted_where_the_server_looks():
    pod = build_pod_template(zone_with(hooks=SCRIPTS))["spec"]
    mounts = {each["mountPath"]: each["name"] for each in pod["containers"][0]["volumeMounts"]}
    (volume,) = [it for it in pod["volumes"] if it["name"] == mounts["/var/lib/one/remotes/hooks"]]
    assert volume["configMap"] == {"name": "onezone-hooks", "defaultMode": 0o555, "optional": True}
