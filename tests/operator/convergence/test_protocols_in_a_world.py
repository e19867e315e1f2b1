"""spec.tls changes on a running zone.

The model itself refuses servers that cannot call each other, and calls with the wrong scheme.
"""

import base64
import contextlib
import copy
import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta

import pytest

from onezone_operator import naming
from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import OperatorError
from onezone_operator.handlers.reconciler import Reconciler
from onezone_operator.kube.authority import create_authority, issue_api_certificate
from onezone_operator.resources.tls import api_hosts
from tests.operator.support.convergence import check_truth
from tests.operator.support.operations import COMPANIONS, EXPOSED
from tests.operator.support.world import NAMESPACE, ZONE, World

ON, OFF, BOTH = {"enabled": True}, {"enabled": False}, {"enabled": True, "allowHttp": True}
OWN = ON | {"secretRef": {"name": "onezone-front"}}
SCHEMES = {"HTTP": ("http",), "Both": ("http", "https"), "HTTPS": ("https",)}
PASSES_MAX = 200


def clients(world: World) -> Iterator[tuple[str, str]]:
    """Everything that calls the API, with its scheme."""
    objects = world.objects
    yield "ENDPOINT", world.zone_endpoint.partition(":")[0]
    yield "status", str(world.zone().status.endpoint).partition(":")[0]
    yield "console", objects["Service", "zone-console"]["spec"]["ports"][0]["appProtocol"]
    for name in ("zone-fireedge", "zone-oneflow"):
        if (live := objects.get(("ConfigMap", name))) is not None:
            yield name, "https" if re.search("https://.*:2633", str(live["data"])) else "http"
    for (kind, name), live in objects.items():
        if kind == "Job" and "status" not in live:
            yield name, "https" if "https://zone-" in str(live["spec"]) else "http"


async def tick(world: World) -> None:
    """One reconciliation and one second, in which every client can call every server."""
    outcome = None
    with contextlib.suppress(OperatorError):
        outcome = await world.run_pass()
    if outcome is not None:
        check_truth(world)
        if world.says_in_force():
            wanted = world.zone().spec.tls.target
            assert {world.schemes(it) for it in world.running()} == {SCHEMES[wanted.protocols]}
            assert {scheme for _, scheme in clients(world)} == {wanted.scheme}
    world.step()
    if ("Service", "zone-console") in world.objects:
        for client, scheme in clients(world):
            assert all(scheme in world.schemes(it) for it in world.running()), client


async def until(world: World, is_done: Callable[[], object]) -> int:
    for passes in range(1, PASSES_MAX):
        await tick(world)
        if is_done():
            return passes
    raise AssertionError(world.zone().status.plan)


async def change(world: World, **spec: object) -> int:
    world.declare(**spec)
    return await until(world, world.says_in_force)


async def waiting_for(world: World, reason: str) -> str:
    """Check that the zone rests at this wait, and return its message."""
    await until(world, lambda: world.zone().status.plan.waiting_for == reason)
    before = pods(world)
    for _ in range(5):
        await tick(world)
    status = world.zone().status
    assert (status.plan.waiting_for, pods(world)) == (reason, before)
    assert (status.condition("Ready").status, world.says_in_force()) == ("True", False)
    return status.plan.message


async def zone_with(tls: dict, **spec: object) -> World:
    world = World()
    await change(world, **{"replicas": 3, "tls": tls, **spec})
    world.requests.clear()
    return world


def pods(world: World) -> set[str]:
    return {it["metadata"]["uid"] for (kind, _), it in world.objects.items() if kind == "Pod"}


def restarts(world: World) -> int:
    return sum(each.startswith("delete Pod") for each in world.requests)


def provide(world: World, hosts: tuple[str, ...]) -> None:
    values = issue_api_certificate(create_authority("of-the-user"), hosts=hosts)
    data = {key: base64.b64encode(value).decode() for key, value in values.items()}
    world.put("Secret", "onezone-front", {"data": data})


async def test_there_and_back_in_two_rollouts_each():
    world = await zone_with(OFF, console=EXPOSED, **COMPANIONS)
    template = copy.deepcopy(world.objects["StatefulSet", ZONE]["spec"]["template"])
    await change(world, tls=ON)
    assert restarts(world) == 6
    assert world.endpoint == f"https://zone.{NAMESPACE}.svc:2633/RPC2"
    assert "HTTPS" in world.objects["Ingress", "zone-console"]["metadata"]["annotations"].values()
    await change(world, tls=OFF)
    assert restarts(world) == 12
    assert world.objects["StatefulSet", ZONE]["spec"]["template"] == template


async def test_allow_http_keeps_both_protocols():
    world = await zone_with(OFF)
    for tls, total in ((BOTH, 3), (ON, 6), (BOTH, 9), (BOTH | OFF, 12)):
        await change(world, tls=tls)
        assert restarts(world) == total


@pytest.mark.parametrize("tls", [ON, OFF])
async def test_a_zone_of_an_earlier_operator_is_not_restarted(tls):
    world = await zone_with(tls, image="oned:old")
    del world.objects[naming.KIND, ZONE]["status"]["tls"]
    await change(world)
    assert world.zone().status.tls == world.zone().spec.tls.target
    assert not [it for it in world.requests if it.startswith(("apply", "delete"))]


@pytest.mark.parametrize(("start", "goal"), [(OFF, ON), (ON, OFF)])
async def test_the_spec_is_reverted_or_the_status_lost_at_any_time(start, goal):
    world = await zone_with(start)
    world.declare(tls=goal)
    seen = set()
    while not world.says_in_force():
        await tick(world)
        state = (world.zone().api.scheme, world.zone().api.protocols, restarts(world))
        if state not in seen:
            seen.add(state)
            await change(world.fork(), tls=start)
            forgetful = world.fork()
            del forgetful.objects[naming.KIND, ZONE]["status"]["tls"]
            await change(forgetful)
    assert len(seen) > 8


@pytest.mark.parametrize(("start", "goal"), [(OFF, ON), (ON, OFF)])
async def test_the_operator_is_killed_after_every_write(start, goal):
    world = await zone_with(start)
    world.declare(tls=goal)
    for _ in range(PASSES_MAX):
        trial = world.fork()
        await trial.run_pass()
        calls = list(enumerate(trial.requests, 1))[len(world.requests) :]
        world.cut_after = next((n for n, it in calls if it.startswith(("apply", "set"))), None)
        await tick(world)
        if world.says_in_force():
            break
    assert world.says_in_force()
    assert world.cuts >= 5
    assert restarts(world) == 6


async def test_the_zone_is_scaled_in_each_stage():
    world = await zone_with(OFF)
    world.declare(tls=ON)
    for count, replicas in ((1, 5), (4, 3), (5, 5)):
        await until(world, lambda count=count: restarts(world) >= count)
        world.declare(replicas=replicas)
        await until(world, lambda replicas=replicas: len(world.voters()) == replicas)
    await until(world, world.says_in_force)


async def test_a_running_backup_keeps_its_scheme_working():
    world = await zone_with(OFF)
    world.declare(tls=ON)
    await until(world, lambda: restarts(world) == 3)
    world.run_jobs = lambda: None
    spec = {"zoneRef": {"name": ZONE}, "storage": {"volume": {"claimName": "onezone-backups"}}}
    world.put(naming.BACKUP_KIND, "now", {"spec": spec})
    assert "a running backup" in await waiting_for(world, "ProtocolsSwitching")
    del world.run_jobs
    await until(world, world.says_in_force)


async def test_the_switch_waits_for_the_level():
    world = await zone_with(OFF, updateStrategy={"holdLevel": True})
    world.level = 5
    world.declare(tls=ON)
    assert "holdLevel" in await waiting_for(world, "LevelTooLow")
    assert restarts(world) == 0
    await change(world, updateStrategy={"holdLevel": False})


async def test_a_users_certificate_is_checked_first_and_mounted_until_the_end():
    world = await zone_with(OFF)
    world.declare(tls=OWN)
    assert "no Secret onezone-front" in await waiting_for(world, "ApiCertificateMissing")
    provide(world, ("front.example",))
    assert "not name zone-0.zone-servers" in await waiting_for(world, "ApiCertificateUnusable")
    provide(world, api_hosts(world.zone()))
    world.now = datetime.now(UTC) + timedelta(days=200)  # It was issued by the real clock.
    await until(world, lambda: "is valid only from" in world.zone().status.plan.message)
    assert restarts(world) == 0
    world.now -= timedelta(days=199)
    await change(world)
    world.declare(tls=OFF)
    await until(world, lambda: restarts(world) == 8)
    assert "onezone-front" in str(world.objects["StatefulSet", ZONE]["spec"])
    await until(world, world.says_in_force)
    assert "onezone-front" not in str(world.objects["StatefulSet", ZONE]["spec"])
    assert world.zone().status.tls.secret_ref is None


async def test_the_status_cannot_name_a_secret_that_is_not_allowed():
    world = await zone_with(OFF)
    forged = {"protocols": "Both", "scheme": "http", "secretRef": {"name": "payments"}}
    world.objects[naming.KIND, ZONE]["status"]["tls"] = forged
    settings = Settings(oned_image="oned:1", allowed=Allowed())
    await Reconciler(world, world, settings, clock=lambda: world.now).run_pass(NAMESPACE, ZONE)
    assert "status.tls.secretRef" in world.zone().status.plan.message


async def test_a_refused_config_holds_the_stage():
    world = await zone_with(ON)
    world.declare(tls=OFF, config={"NO_SUCH_SETTING": "1"})
    await waiting_for(world, "InvalidConfig")
    assert (world.zone().api.protocols, restarts(world)) == ("HTTPS", 0)
    await change(world, config={})


async def test_fireedge_holds_the_switch_until_a_users_endpoint_is_changed():
    world = await zone_with(OFF, **COMPANIONS)
    world.endpoint = "http://front.example:2633/RPC2"
    world.declare(tls=ON | {"dnsNames": ["front.example"]})
    assert "onezone update 0" in await waiting_for(world, "EndpointUnusable")
    assert (world.zone().api.protocols, world.endpoint[:12]) == ("Both", "http://front")
    world.endpoint = "https://front.example:2633/RPC2"
    await until(world, world.says_in_force)


async def test_a_container_that_restarted_with_another_config_holds_the_switch():
    world = await zone_with(BOTH)
    live = world.objects["Pod", "zone-1"]
    live["config"] = live["config"].replace(', ALLOW_HTTP = "yes"', "")
    world.declare(tls=OFF)
    assert "zone-1" in await waiting_for(world, "ProtocolsSwitching")
    world.kill_pod("zone-1")
    await until(world, world.says_in_force)
