"""Upgrades to this release. The model refuses a rollout below the floor, and calls meanwhile."""

import json
import re

import pytest

from onezone_operator.config import Settings
from onezone_operator.handlers.reconciler import Reconciler
from tests.operator.support.settling import settle
from tests.operator.support.world import SETTINGS, World

OLD, PREVIOUS, NEW = "oned:0.6.0", "oned:0.7.0", "oned:0.8.0"


def start_operator(world: World, image: str) -> None:
    """Start an operator with this default image."""
    settings = Settings(oned_image=image, allowed=SETTINGS.allowed)
    world._reconciler = Reconciler(world, world, settings, clock=lambda: world.now)


async def zone_of(default: str, level: int, **spec) -> World:
    world = World(known_levels={OLD: 7}, level=level, is_level_held=True)
    start_operator(world, default)
    world.declare(replicas=3, **spec)
    await settle(world)
    return world


async def run(world: World, passes: int = 10, seconds: float = 1) -> None:
    for _ in range(passes):
        await world.run_pass()
        world.step(seconds)


async def run_until(world: World, condition) -> None:
    for _ in range(60):
        if condition(world.zone().status):
            return
        await run(world, 1)
    pytest.fail(str(world.zone().status.plan))


def pods(world: World) -> dict[str, str]:
    return {
        pod["metadata"]["uid"]: pod["image"]
        for (kind, _), pod in world.objects.items()
        if kind == "Pod"
    }


def condition(world: World, kind: str) -> tuple[str, str]:
    found = world.zone().status.condition(kind)
    return found.status, found.reason


@pytest.mark.parametrize("is_pinned", [False, True])
async def test_an_old_zone_is_left_alone_until_the_advice_is_followed(is_pinned):
    world = await zone_of(OLD, 7, **({"image": OLD} if is_pinned else {}))
    before = pods(world)
    start_operator(world, NEW)
    await run(world)
    if is_pinned:
        assert world.says_in_force()
        world.declare(image=NEW)
        await run(world)
    assert pods(world) == before
    assert condition(world, "Stalled") == ("True", "UpgradeBlocked")
    assert condition(world, "Ready")[0] == "True"

    (patch,) = re.findall(r"-p '(.*)'", world.zone().status.condition("Stalled").message)
    world.declare(**json.loads(patch)["spec"])
    await run_until(world, lambda status: status.holds("Hibernated"))
    world.declare(hibernated=False)
    await run_until(world, lambda status: status.diagnosis.health == "Converting")
    assert list(pods(world).values()) == [NEW] * 3
    await settle(world)
    assert world.zone().status.level.current == 8


async def test_a_closed_zone_is_awaited_however_long_it_takes():
    world = await zone_of(OLD, 7, replaceUnreachableAfterSeconds=300)
    world.declare(image=NEW, hibernated=True)
    await settle(world)
    world.declare(hibernated=False)
    await run_until(world, lambda status: status.diagnosis.health == "Converting")
    before = pods(world)
    world.declare(logLevel="debug")
    world.ask("later", type="HandOver")
    await run(world, 20, seconds=600)
    assert pods(world) == before
    assert [task.is_started for task in world.tasks()] == [False]
    assert condition(world, "Ready") == ("False", "Converting")
    assert condition(world, "Reconciling") == ("True", "Converting")
    assert "the zone is converted" in world.zone().status.plan.message
    assert {problem.name for problem in world.zone().status.problems} <= {"recovery_key"}
    await settle(world)
    assert world.task("later").has_succeeded


async def test_the_previous_release_is_rolled_once_its_level_and_its_data_are_ready():
    world = await zone_of(PREVIOUS, 7)
    before = pods(world)
    start_operator(world, NEW)
    await run(world)
    assert "holdLevel to false" in world.zone().status.condition("Stalled").message
    world.data_migrations = ("trust",)
    world.declare(updateStrategy={"holdLevel": False})
    await run(world)
    assert condition(world, "Reconciling") == ("True", "UpgradeWaiting")
    assert (world.level, pods(world)) == (8, before)
    world.data_migrations = ()
    for _ in range(30):
        await run(world, 1)
        assert world.leader is not None
    assert world.is_as_desired()
    assert list(pods(world).values()) == [NEW] * 3


async def test_an_old_zone_is_not_rebuilt():
    world = await zone_of(OLD, 7)
    before = pods(world)
    world.ask("back", type="Restore", location="s3://b/zone.bck", confirm=True)
    await run(world)
    assert "upgrade the zone first" in world.task("back").status.message
    assert pods(world) == before
