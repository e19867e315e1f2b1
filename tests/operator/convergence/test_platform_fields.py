"""Labels, DNS, resources of Jobs and the Service's fields, set and unset in a running zone."""

import pytest

from onezone_operator import naming
from onezone_operator.reconcile.pod_rules import find_forbidden
from onezone_operator.resources.pod_settings import adapt_pod
from onezone_operator.resources.services import build_leader_service
from tests.operator.support.facts import build_zone
from tests.operator.support.settling import grown, settle, watch
from tests.operator.support.world import World

SECOND = ("EndpointSlice", "zone-leader-ipv6")
BACKUP = {"schedule": "* * * * *", "storage": {"volume": {"claimName": "onezone-backups"}}}


def unlabelled(world: World, team: str) -> set[tuple[str, str]]:
    return {
        key
        for key, live in world.objects.items()
        if live["metadata"].get("labels", {}).get("team") != team
    }


async def test_a_new_zone_and_its_backups_have_their_settings_from_the_start():
    world = World()
    resources = {"requests": {"cpu": "50m"}, "limits": {"cpu": "1", "memory": "2Gi"}}
    dns = {
        "hostAliases": [{"ip": "192.0.2.7", "hostnames": ["kvm1"]}],
        "dnsConfig": {"nameservers": ["192.0.2.53"], "searches": ["cluster.local"]},
        "dnsPolicy": "None",
    }
    world.declare(replicas=1, labels={"team": "a"}, pods=dns, jobs={"resources": resources})
    world.declare(backup=BACKUP, tls={"enabled": True}, networkPolicy={"enabled": True})
    for _ in range(30):
        await world.run_pass()
        world.step(5)
        assert unlabelled(world, "a") == {(naming.KIND, "zone")}
    job = next(live for (kind, _), live in world.objects.items() if kind == "Job")
    template = job["spec"]["template"]
    assert template["spec"]["containers"][0]["resources"] == resources
    for pod in (template, world.objects["Pod", "zone-0"]):
        assert dns.items() <= pod["spec"].items()
        assert pod["metadata"]["labels"]["team"] == "a"


async def test_labels_are_added_changed_and_removed_and_those_of_others_stay():
    world = await grown(1)
    kept = ("Secret", "zone-peers"), ("PersistentVolumeClaim", "data-zone-0")
    for key in kept:
        world.objects[key]["metadata"]["labels"]["other"] = "tool"
    for team in "ab":
        world.declare(labels={"team": team})
        await settle(world)
        assert unlabelled(world, team) == {(naming.KIND, "zone")}
        (claim,) = world.objects["StatefulSet", "zone"]["spec"]["volumeClaimTemplates"]
        assert claim["metadata"]["labels"]["team"] == team
    world.declare(labels={})
    await settle(world)
    for key in kept:
        labels = world.objects[key]["metadata"]["labels"]
        assert labels == naming.object_labels("zone") | {"other": "tool"}


async def test_the_second_family_follows_the_leader_without_its_hook():
    world = await grown(3)
    world.declare(endpoint={"ipFamilyPolicy": "PreferDualStack"})
    await settle(world)
    assert not world.objects[SECOND].get("endpoints")
    for ordinal in range(3):
        pod = world.objects["Pod", f"zone-{ordinal}"]
        assert '\nLISTEN_ADDRESS = "::"' in pod["config"]
        assert "ONED_POD_IPS" in {entry["name"] for entry in pod["spec"]["containers"][0]["env"]}
        pod["status"]["podIPs"] = [{"ip": pod["status"]["podIP"]}, {"ip": f"fd00::a{ordinal}"}]
    for stopped in (set(), {world.leader}):
        world.down = stopped
        await watch(world)
        assert world.objects[SECOND]["endpoints"] == [{"addresses": [f"fd00::a{world.leader[-1]}"]}]
    world.down = set()
    world.declare(endpoint={})
    await settle(world)
    assert SECOND not in world.objects


def test_the_service_gets_its_class_and_source_ranges():
    endpoint = {
        "type": "LoadBalancer",
        "loadBalancerClass": "example.org/internal",
        "loadBalancerSourceRanges": ["192.0.2.0/24"],
    }
    assert endpoint.items() <= build_leader_service(build_zone(endpoint=endpoint))["spec"].items()


def test_an_alias_joins_the_operators_own_for_the_same_address():
    zone = build_zone(pods={"hostAliases": [{"ip": "192.0.2.7", "hostnames": ["kvm1"]}]})
    own = {"hostAliases": [{"ip": "192.0.2.7", "hostnames": ["zone"]}]}
    (alias,) = adapt_pod(zone, {"metadata": {}, "spec": own})["spec"]["hostAliases"]
    assert alias["hostnames"] == ["zone", "kvm1"]


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"labels": {naming.ZONE_LABEL: "other"}}, "selects pods by it"),
        ({"labels": {"service.kubernetes.io/headless": ""}}, "how Services are routed"),
        ({"labels": {"team": "a b"}}, "value of team is not valid"),
        ({"labels": {"a,b": "c"}}, "not a valid key"),
        ({"pods": {"hostAliases": [{"ip": "192.0.2", "hostnames": ["a"]}]}}, "not an IP address"),
        ({"pods": {"dnsConfig": {"nameservers": ["cafe"]}}}, "not an IP address"),
    ],
)
def test_bad_values_are_refused_before_a_pod_is_replaced(spec, message):
    assert message in find_forbidden(build_zone(**spec))
