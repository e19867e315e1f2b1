"""spec.fireEdge and spec.oneFlow, as the operator drives them."""

import base64
import contextlib
import json
from datetime import timedelta

import pytest
import yaml

from oned.model.accounts import services
from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import OperatorError
from onezone_operator.handlers.reconciler import Reconciler
from tests.operator.support.operations import COMPANIONS, join
from tests.operator.support.servers import SERVICE_PASSWORD
from tests.operator.support.world import NAMESPACE, World

FIREEDGE, ONEFLOW = ("Deployment", "zone-fireedge"), ("StatefulSet", "zone-oneflow")
KEYS = ("Secret", "zone-service-keys")
SERVICE = f"zone.{NAMESPACE}.svc"


async def settle(world: World) -> tuple[str, str]:
    """Run until the spec is in force or stalled, and return the reason and the message."""
    for _ in range(200):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
        status = world.zone().status
        if status.plan.step in {"Nothing", "Wait"}:
            for each in map(status.condition, ("Reconciled", "Stalled")):
                if each.status == "True":
                    return each.reason, each.message
    raise AssertionError(status.plan)


async def zone_with(**spec: object) -> World:
    world = World()
    world.declare(**{"replicas": 1, **COMPANIONS, **spec})
    assert (await settle(world))[0] == "AsDesired"
    return world


def template(world: World, key: tuple[str, str]) -> dict:
    return json.loads(json.dumps(world.objects[key]["spec"]["template"]))


def settings(world: World, program: str) -> dict:
    data = world.objects["ConfigMap", f"zone-{program}"]["data"]
    return yaml.safe_load(data[f"{program}-server.conf"])


def keys(world: World) -> dict[str, str]:
    return {k: base64.b64decode(v).decode() for k, v in world.objects[KEYS]["data"].items()}


def give_password(world: World, text: bytes) -> None:
    world.put("Secret", "onezone-it", {"data": {"sunstone_auth": base64.b64encode(text).decode()}})
    world.declare(serverAdminSecretRef={"name": "onezone-it"})


async def test_both_get_keys_and_addresses_and_a_settled_zone_is_not_written():
    world = await zone_with(oneFlow={"image": "flow:1", "settings": {"log": {"level": 3}}})
    credentials = f"serveradmin:{SERVICE_PASSWORD}\n"
    assert keys(world) == {
        "sunstone_auth": credentials,
        "oneflow_auth": credentials,
        "fireedge_key": services.fireedge_key(SERVICE_PASSWORD),
    }
    assert settings(world, "oneflow") == {
        ":log": {":level": 3},
        ":host": "0.0.0.0",
        ":port": 2474,
        ":one_xmlrpc": f"https://{SERVICE}:2633/RPC2",
        ":subscriber_endpoint": f"tcp://{SERVICE}:2101",
    }
    assert settings(world, "fireedge")["oneflow_server"] == world.zone().status.companions.one_flow
    assert world.objects["Service", "zone-fireedge"]["spec"]["sessionAffinity"] == "ClientIP"
    assert "HM_MAD" in world.objects["ConfigMap", "zone-config"]["data"]["oned.conf"]
    public = [live for (kind, _), live in world.objects.items() if kind != "Secret"]
    assert SERVICE_PASSWORD not in json.dumps(public, default=str)
    calls = world.calls
    await settle(world)
    assert world.calls == calls


async def test_the_commands_that_fireedge_runs_find_the_zone_and_its_ca():
    world = await zone_with()
    (container,) = template(world, FIREEDGE)["spec"]["containers"]
    variables = {each["name"]: each["value"] for each in container["env"]}
    assert variables["ONE_XMLRPC"] == settings(world, "fireedge")["one_xmlrpc"]
    mounts = {each["name"]: each["mountPath"] for each in container["volumeMounts"]}
    assert variables.get("ONE_CERT_DIR") == mounts["tls"]


async def test_an_election_restarts_oneflow_and_logs_nobody_out():
    world = await zone_with(replicas=3)
    before = template(world, FIREEDGE), template(world, ONEFLOW)
    world.kill_pod(world.leader)
    await settle(world)
    assert template(world, FIREEDGE) == before[0]
    assert template(world, ONEFLOW) != before[1]


async def test_a_changed_password_stalls_until_a_secret_has_it_and_then_restarts_both():
    world = await zone_with()
    before = [template(world, each) for each in (FIREEDGE, ONEFLOW)]
    world.changed_password = "new:one"
    reason, message = await settle(world)
    assert (reason, "spec.serverAdminSecretRef" in message) == ("ServerAdminPasswordUnknown", True)
    give_password(world, b"serveradmin:wrong")
    assert "does not have the zone's current" in (await settle(world))[1]
    assert [template(world, each) for each in (FIREEDGE, ONEFLOW)] == before
    give_password(world, b"\xef\xbb\xbfserveradmin:new:one\r\n")
    assert (await settle(world))[0] == "AsDesired"
    assert keys(world)["oneflow_auth"] == "serveradmin:new:one\n"
    assert all(template(world, each) not in before for each in (FIREEDGE, ONEFLOW))


@pytest.mark.parametrize(
    "endpoint",
    [
        "https://localhost:2633/RPC2",
        "https://192.0.2.1:2633/RPC2",
        "http://old.example:2633/RPC2",
        "https://old.example/RPC2",
        "https://[broken",
        "https://a_b:2633/RPC2",
    ],
)
async def test_fireedge_is_not_sent_to_an_endpoint_that_is_not_this_zone(endpoint: str):
    world = World(endpoint=endpoint)
    world.declare(replicas=1, **COMPANIONS)
    reason, message = await settle(world)
    assert reason == "EndpointUnusable"
    assert f'ENDPOINT = "https://{SERVICE}:2633/RPC2"' in message
    assert FIREEDGE not in world.objects
    assert ONEFLOW in world.objects
    world.endpoint = ""
    assert (await settle(world))[0] == "AsDesired"


@pytest.mark.parametrize(("kind", "service"), [("ClusterIP", "zone"), ("NodePort", "zone-any")])
async def test_any_name_in_the_endpoint_leads_to_a_service_with_events(kind: str, service: str):
    world = await zone_with(endpoint={"type": kind}, tls={"dnsNames": ["old.example"]})
    live = world.objects["Service", service]["spec"]
    live["clusterIP"], world.endpoint = "10.96.0.7", "https://Old.example:2633/RPC2"
    await settle(world)
    alias = {"ip": "10.96.0.7", "hostnames": ["old.example"]}
    assert template(world, FIREEDGE)["spec"]["hostAliases"] == [alias]
    assert {each["port"] for each in live["ports"]} == {2633, 2101}
    assert settings(world, "oneflow")[":subscriber_endpoint"].startswith(f"tcp://{service}.")


async def test_with_tls_they_get_the_cas_but_no_private_key():
    world = await zone_with(tls={"enabled": True})
    for key, variable in ((FIREEDGE, "NODE_EXTRA_CA_CERTS"), (ONEFLOW, "SSL_CERT_FILE")):
        pod = template(world, key)["spec"]
        assert {"name": variable, "value": "/etc/one/tls/ca.crt"} in pod["containers"][0]["env"]
        (tls,) = (each["secret"] for each in pod["volumes"] if each["name"] == "tls")
        assert [each["key"] for each in tls["items"]] == ["ca.crt"]
    world.endpoint = "https://cloud.example:2633/RPC2"
    assert "FireEdge calls cloud.example, which the API's certificate" in (await settle(world))[1]
    world.declare(tls={"enabled": True, "dnsNames": ["cloud.example"]})
    assert (await settle(world))[0] == "AsDesired"


async def test_they_stop_while_the_zone_is_hibernated_or_a_standby():
    world = await zone_with()
    world.declare(hibernated=True)
    await settle(world)
    assert not {FIREEDGE, ONEFLOW} & world.objects.keys()
    world.declare(hibernated=False)
    await settle(world)
    assert {FIREEDGE, ONEFLOW} <= world.objects.keys()
    world.is_standby = True
    await settle(world)
    assert not {FIREEDGE, ONEFLOW} & world.objects.keys()
    world.is_standby = False
    await settle(world)
    assert {FIREEDGE, ONEFLOW} <= world.objects.keys()


async def test_in_a_federation_fireedge_gets_the_zones_id_and_may_call_other_zones():
    world = await zone_with(networkPolicy={"enabled": True})

    def open_ports() -> set[int]:
        rules = world.objects["NetworkPolicy", "zone-fireedge"]["spec"]["egress"]
        return {it["port"] for rule in rules if "to" not in rule for it in rule["ports"]}

    assert open_ports() == {53, 5353}
    join(world)
    await settle(world)
    assert settings(world, "fireedge")["default_zone"]["id"] == 100
    assert open_ports() == {53, 5353, 2633, 2101, 2616}


async def test_removing_a_field_removes_its_objects_and_the_last_one_the_keys():
    world = await zone_with(networkPolicy={"enabled": True})

    def left() -> set[str]:
        return {name for _, name in world.objects if name in {FIREEDGE[1], ONEFLOW[1]}}

    world.declare(oneFlow=None)
    await settle(world)
    assert left() == {"zone-fireedge"}
    assert "oneflow_server" not in settings(world, "fireedge")
    world.declare(fireEdge=None)
    await settle(world)
    assert (left(), KEYS in world.objects, world.zone().status.companions) == (set(), False, None)


@pytest.mark.parametrize(
    ("given", "cause"),
    [
        ({"one_xmlrpc": "http://elsewhere"}, "settings.one_xmlrpc is set by the operator"),
        ({":retries": 1}, "no colon"),
        ({"log": {"level: 1\n:host": 1}}, "only letters"),
    ],
)
async def test_bad_settings_change_nothing(given: dict, cause: str):
    world = await zone_with()
    before = settings(world, "oneflow")
    world.declare(oneFlow={"image": "flow:1", "settings": given})
    reason, message = await settle(world)
    assert (reason, cause in message) == ("InvalidConfig", True)
    assert settings(world, "oneflow") == before


async def test_a_taken_name_is_left_alone_and_blocks_no_server():
    world = World()
    world.put(*ONEFLOW, {"spec": {"replicas": 3}})
    world.declare(replicas=3, **COMPANIONS)
    assert (await settle(world))[0] == "NameTaken"
    assert world.is_converged()
    assert world.objects[ONEFLOW]["spec"] == {"replicas": 3}


async def test_an_image_must_be_allowed():
    world = World()
    allowed = Settings(oned_image="oned:1", allowed=Allowed(images=("edge:*",)))
    world._reconciler = Reconciler(world, world, allowed, clock=lambda: world.now)
    world.declare(replicas=1, **COMPANIONS)
    reason, message = await settle(world)
    assert (reason, message.partition(" is ")[0]) == ("NotAllowed", "spec.oneFlow.image: flow:1")


async def test_a_pod_that_never_starts_stalls_the_spec(monkeypatch):
    world = await zone_with()
    waiting = {"name": "oneflow", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    created = world.now.isoformat()
    metadata = {"name": "zone-oneflow-0", "uid": "1", "creationTimestamp": created}
    pod = {"metadata": metadata, "status": {"containerStatuses": [waiting]}}
    list_objects = world.list_objects

    async def with_pod(kind: str, namespace: str, *, selector: str) -> list[dict]:
        found = await list_objects(kind, namespace, selector=selector)
        return [pod] if "oneflow" in selector else found

    monkeypatch.setattr(world, "list_objects", with_pod)
    world.objects[ONEFLOW]["status"]["readyReplicas"] = 0
    for kind, reason in (("Reconciling", "CompanionNotReady"), ("Stalled", "CompanionNotStarting")):
        await world.run_pass()
        status = world.zone().status
        assert (status.condition(kind).status, status.condition(kind).reason) == ("True", reason)
        assert "ImagePullBackOff" in status.condition(kind).message
        assert status.condition("Ready").status == "True"
        world.now += timedelta(minutes=11)


async def test_a_fence_does_not_hide_a_companion_that_is_not_ready():
    world = World()
    world.declare(replicas=3, **COMPANIONS)
    await settle(world)
    world.declare(fencedServers=["zone-2"])
    await settle(world)
    assert world.says_in_force()
    world.objects[ONEFLOW]["status"]["readyReplicas"] = 0
    await world.run_pass()
    assert world.zone().status.condition("Reconciling").reason == "CompanionNotReady"
