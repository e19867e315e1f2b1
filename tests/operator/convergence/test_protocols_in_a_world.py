"""A plain zone of 0.7 moves to HTTPS.

The model itself refuses servers that cannot call each other, and calls with the wrong scheme.
"""

import base64
import contextlib
import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime

import pytest

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.kube.authority import create_authority, issue_api_certificate
from onezone_operator.resources.tls import api_hosts
from tests.operator.support.convergence import check_truth
from tests.operator.support.former import FORMER, PRESENT, former_zone
from tests.operator.support.operations import COMPANIONS, EXPOSED
from tests.operator.support.world import NAMESPACE, ZONE, World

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


def pods(world: World) -> set[str]:
    return {it["metadata"]["uid"] for (kind, _), it in world.objects.items() if kind == "Pod"}


def restarts(world: World) -> int:
    return sum(each.startswith("delete Pod") for each in world.requests)


def provide(world: World, hosts: tuple[str, ...]) -> None:
    values = issue_api_certificate(create_authority("of-the-user"), hosts=hosts)
    data = {key: base64.b64encode(value).decode() for key, value in values.items()}
    world.put("Secret", "onezone-front", {"data": data})


async def upgraded(world: World) -> None:
    """Wait until the level has risen, and only HTTPS is left."""
    await until(world, lambda: world.says_in_force() and world.zone().api.protocols == "HTTPS")
    assert (world.level, world.is_level_held, world.zone().api.holds_level) == (9, False, None)
    assert {scheme for _, scheme in clients(world)} == {"https"}


async def test_the_upgrade_is_the_only_rollout():
    world = await former_zone(console=EXPOSED, **COMPANIONS)
    world.declare(image=PRESENT)
    await upgraded(world)
    await until(world, world.good_locations)
    assert restarts(world) == 3
    assert world.endpoint == f"https://zone.{NAMESPACE}.svc:2633/RPC2"
    assert [location.endswith(".sealed.bck") for location in world.stored] == [True]
    await change(world, image="oned:0.8.1")
    assert restarts(world) == 6
    assert "ALLOW_HTTP" not in world.objects["ConfigMap", "zone-config"]["data"]["oned.conf"]


async def test_a_pinned_zone_stays_as_it_is():
    world = await former_zone()
    await change(world, tls={"enabled": True})
    for _ in range(5):
        await tick(world)
    assert (restarts(world), world.zone().api.protocols, world.backups()) == (0, "HTTP", [])
    assert world.says_in_force()


async def test_a_held_level_keeps_http_and_the_way_back():
    world = await former_zone(updateStrategy={"holdLevel": True})
    await change(world, image=PRESENT)
    assert (world.level, world.zone().api.protocols, world.zone().api.scheme) == (
        8,
        "Both",
        "https",
    )
    await change(world, image=FORMER)
    await change(world, image=PRESENT, updateStrategy={"holdLevel": False})
    await upgraded(world)
    assert restarts(world) == 9


async def test_a_hold_that_a_person_has_set_is_not_released():
    world = await former_zone()
    world.is_level_held = True
    await change(world, image=PRESENT)
    assert (world.level, world.is_level_held, world.zone().api.scheme) == (8, True, "https")


async def test_the_image_is_reverted_or_the_status_lost_at_any_time():
    world = await former_zone()
    world.declare(image=PRESENT)
    seen = set()
    while world.level == 8:
        state = (world.zone().api.scheme, world.zone().api.protocols, restarts(world))
        if state not in seen:
            seen.add(state)
            await change(reverted := world.fork(), image=FORMER)
            assert reverted.level == 8
            forgetful = world.fork()
            del forgetful.objects[naming.KIND, ZONE]["status"]["tls"]
            await change(forgetful, updateStrategy={"holdLevel": False})
            await upgraded(forgetful)
        await tick(world)
    assert len(seen) >= 6


async def test_the_operator_is_killed_after_every_write():
    world = await former_zone()
    world.declare(image=PRESENT)
    for _ in range(PASSES_MAX):
        trial = world.fork()
        await trial.run_pass()
        calls = list(enumerate(trial.requests, 1))[len(world.requests) :]
        writes = (n for n, it in calls if it.startswith(("apply", "set", "hold")))
        world.cut_after = next(writes, None)
        await tick(world)
        if world.level == 9:
            break
    world.cut_after = None
    await upgraded(world)
    assert world.cuts >= 4
    assert restarts(world) == 3


async def test_a_hibernated_zone_wakes_with_https():
    world = await former_zone()
    await change(world, hibernated=True)
    await change(world, image=PRESENT)
    world.requests.clear()
    world.declare(hibernated=False)
    for _ in range(40):  # Its ENDPOINT can be changed only once it runs.
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
    await upgraded(world)
    assert restarts(world) == 0


async def test_a_running_backup_holds_the_level():
    world = await former_zone()
    world.run_jobs = lambda: None
    world.ask_backup("now")
    await until(world, lambda: world.names("Job"))
    world.declare(image=PRESENT)
    await until(world, lambda: world.zone().api.is_https)
    assert "a running backup" in await waiting_for(world, "ProtocolsSwitching")
    assert world.level == 8
    del world.run_jobs
    await upgraded(world)


async def test_backups_go_on_until_the_maintenance_window():
    windows = [{"schedule": "0 0 29 2 *", "durationMinutes": 60}]
    world = await former_zone(updateStrategy={"maintenanceWindows": windows})
    world.declare(image=PRESENT)
    await waiting_for(world, "MaintenanceWindow")
    world.ask_backup("now")
    await until(world, world.good_locations)
    assert [backup.name for backup in world.backups()] == ["now"]


async def test_the_level_waits_for_a_users_certificate():
    world = await former_zone()
    world.now = datetime.now(UTC)  # The certificate is issued by the real clock.
    world.declare(image=PRESENT, tls={"secretRef": {"name": "onezone-front"}})
    assert "no Secret onezone-front" in await waiting_for(world, "ApiCertificateMissing")
    provide(world, ("front.example",))
    assert "not name zone-0.zone-servers" in await waiting_for(world, "ApiCertificateUnusable")
    assert world.level == 8
    provide(world, api_hosts(world.zone()))
    await upgraded(world)


async def test_a_refused_config_holds_the_stage_and_the_level():
    world = await former_zone()
    world.declare(image=PRESENT, config={"NO_SUCH_SETTING": "1"})
    await waiting_for(world, "InvalidConfig")
    assert (world.zone().api.protocols, world.level) == ("HTTP", 8)
    world.declare(config={})
    await upgraded(world)


async def test_fireedge_holds_the_level_until_a_users_endpoint_is_changed():
    world = await former_zone(**COMPANIONS)
    world.endpoint = "http://front.example:2633/RPC2"
    world.declare(image=PRESENT, tls={"dnsNames": ["front.example"]})
    assert "onezone update 0" in await waiting_for(world, "EndpointUnusable")
    assert world.level == 8
    world.endpoint = "https://front.example:2633/RPC2"
    await upgraded(world)


@pytest.mark.parametrize("is_standby", [False, True])
async def test_the_operator_follows_a_level_that_it_could_not_hold(is_standby):
    world = await former_zone()
    world.is_standby = is_standby
    world.declare(image=PRESENT)
    for _ in range(60):
        await world.run_pass()
        assert not (is_standby and world.is_level_held)
        world.is_level_held = False
        world.step()
        if restarts(world) < 3 and world.zone().api.holds_level:
            world.is_level_held = True
    assert (world.level, world.zone().api.protocols, restarts(world)) == (9, "HTTPS", 3)
