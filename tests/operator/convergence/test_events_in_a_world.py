"""A flawless creation, scaling or rollout records no Warning, and trouble during one does."""

import contextlib

import pytest

from onezone_operator.errors import OperatorError
from tests.operator.support import nodes
from tests.operator.support.profiles import PROFILE, sync
from tests.operator.support.sealing import SealedWorld
from tests.operator.support.settling import settle
from tests.operator.support.world import World

NOT_READY = {"ZoneNotReady", "ServersNotReady"}


def declared(*, pod_stays: int = 0, **spec) -> World:
    world = SealedWorld(pod_stays=pod_stays)
    for number in range(5):
        nodes.add_node(world, f"node-{number}")
    sync(world, **spec)
    return world


_READY: list[World] = []


async def ready() -> World:
    """Return a copy of a zone of three servers at rest."""
    if not _READY:
        await settle(world := declared(replicas=3))
        _READY.append(world)
    return _READY[0].fork()


def recorded(world: World, kind: str = "Warning") -> set[str]:
    return {reason for each, reason in world.recorded_events if each == kind}


async def run(world: World, passes: int, seconds: float = 1) -> None:
    for _ in range(passes):
        world.step(seconds)
        with contextlib.suppress(OperatorError):
            await world.run_pass()


async def start_rollout(world: World) -> None:
    """Return when the operator has deleted the pod of zone-1."""
    world.declare(image="oned:2")
    for _ in range(10):
        await run(world, 1)
        if "PodReplaced" in recorded(world, "Normal"):
            return
    raise AssertionError("no pod was replaced")


@pytest.mark.parametrize("replicas", [1, 3])
@pytest.mark.parametrize("profile", [{}, PROFILE], ids=["plain", "production"])
@pytest.mark.parametrize("pod_stays", [0, 2])
async def test_a_flawless_life_has_no_warning(replicas, profile, pod_stays):
    world = declared(pod_stays=pod_stays, replicas=replicas, **profile)
    changes = [{}, {"image": "oned:2"}, {"hibernated": True}, {"hibernated": False}]
    for change in (*changes, {"replicas": replicas + 2}, {"replicas": replicas}):
        world.declare(**change)
        await settle(world)
        assert recorded(world) == set(), change
        assert world.zone().status.planned_change is None
    assert recorded(world, "Normal") >= {*NOT_READY, "ConfigNotInSync", "ZoneReady"}


@pytest.mark.parametrize("fault", ["crash", "deleted pod"])
async def test_a_failure_right_after_a_change_warns(fault):
    world = await ready()
    if fault == "crash":
        world.down.add("zone-1")
    else:
        world.kill_pod("zone-1")
        await world.run_pass()
    await run(world, 3)
    assert recorded(world) >= {*NOT_READY, "ZoneDegraded"}


async def test_a_second_server_that_fails_during_a_rollout_warns():
    world = await ready()
    await start_rollout(world)
    world.down.add("zone-1")
    await run(world, 3)
    assert recorded(world) == set()
    world.down.add("zone-2")
    await run(world, 3)
    assert recorded(world) >= {*NOT_READY, "ZoneDegraded"}
    assert recorded(world) & {"QuorumLost", "QuorumUnconfirmed"}


async def test_a_server_that_does_not_return_warns_once_even_if_the_operator_restarts():
    world = await ready()
    await start_rollout(world)
    world.down.add("zone-1")
    await run(world, 4, seconds=60)
    assert recorded(world) == set()
    world._reconciler = None
    await run(world, 4, seconds=60)
    assert recorded(world) == {*NOT_READY, "ZoneDegraded"}
    assert world.recorded_events.count(("Warning", "ZoneNotReady")) == 1


async def test_a_new_server_without_a_node_warns_at_once():
    world = await ready()
    for number in range(5):
        world.objects["Node", f"node-{number}"]["full"] = True
    world.declare(replicas=5)
    await run(world, 10)
    assert recorded(world) >= {*NOT_READY, "ZoneDegraded"}


async def test_a_new_zone_that_never_starts_warns():
    world = declared(replicas=1)
    world.down.add("zone-0")
    await run(world, 30, seconds=60)
    assert "ZoneNotReady" in recorded(world)
    assert "QuorumLost" not in recorded(world)
    assert world.zone().status.attention.message.startswith("Stalled (ServerNotStarting): zone-0")
