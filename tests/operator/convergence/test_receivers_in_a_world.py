"""spec.notifications: the zone gets the Secret's receivers, and the servers may reach them."""

import base64
import contextlib

import pytest

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.reconcile.receivers import LEVEL
from tests.operator.support.cluster import ZONE
from tests.operator.support.world import World

CHAT = "https://example.org/s3cr3t"
DECLARED = {"secretRef": {"name": "receivers"}}


async def run(world: World, passes: int = 12) -> None:
    for _ in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step(10)


def store(world: World, **urls: str) -> None:
    data = {key: base64.b64encode(url.encode()).decode() for key, url in urls.items()}
    world.put("Secret", "receivers", {"data": data})


def urls(world: World) -> dict[str, str]:
    return {name: url for name, (url, _) in world.receivers.items()}


def pods(world: World) -> list[str]:
    return [live["metadata"]["uid"] for (kind, _), live in world.objects.items() if kind == "Pod"]


@pytest.fixture
async def world() -> World:
    world = World()
    world.declare(replicas=1)
    await run(world, 40)
    world.known_levels[world.objects["Pod", f"{ZONE}-0"]["image"]] = world.level = LEVEL
    return world


async def test_they_follow_the_secret_without_a_restart(world: World):
    before = pods(world)
    world.receivers["manual"] = CHAT, ""
    store(world, chat=f"{CHAT}\n", heartbeat=CHAT)
    world.declare(notifications=DECLARED, networkPolicy={"enabled": True})
    await run(world)
    assert urls(world) == dict.fromkeys(("chat", "heartbeat", "manual"), CHAT)
    rules = world.objects["NetworkPolicy", naming.servers_policy_name(ZONE)]["spec"]["egress"]
    assert [25, 465, 587] in [[each["port"] for each in rule["ports"]] for rule in rules]
    store(world, chat=f"{CHAT}2")
    await run(world)
    assert urls(world) == {"chat": f"{CHAT}2", "manual": CHAT}
    world.declare(notifications={})
    await run(world)
    assert (urls(world), pods(world)) == ({"manual": CHAT}, before)


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"Chat": CHAT}, "lower case"),
        ({"chat": "s3cr3t"}, "one URL"),
        ({"heartbeat": "mailto://s3cr3t"}, "an HTTP or HTTPS URL"),
    ],
)
async def test_a_bad_secret_is_reported_and_changes_nothing(world, values, cause):
    store(world, chat=CHAT)
    world.declare(notifications=DECLARED)
    await run(world, 4)
    store(world, **values)
    await run(world, 4)
    status = str(world.zone().status)
    assert (urls(world), cause in status, "s3cr3t" in status) == ({"chat": CHAT}, True, False)


async def test_they_wait_for_the_level(world: World):
    world.level, world.known_levels = LEVEL - 1, {}
    store(world, chat=CHAT)
    world.declare(notifications=DECLARED)
    await run(world, 4)
    assert "ReceiversPending" in str(world.zone().status)
