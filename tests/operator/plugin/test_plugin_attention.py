"""``status`` shows first, and once, what a person must do."""

import json
import re

import pytest

from tests.operator.support.settling import watch, with_fitness

MANUAL = {"image": "oned:2", "updateStrategy": {"leader": "Manual"}}


@pytest.mark.parametrize(
    ("spec", "reason", "words"),
    [
        ({"fencedServers": ["zone-7"]}, "FenceRefused", "the zone has no such server"),
        (MANUAL, "LeaderApproval", "To approve: kubectl annotate"),
        ({"replaceUnreachableAfterSeconds": 300}, "VolumeRightMissing", "rbac.keepVolumes"),
    ],
)
async def test_it_comes_first_and_once(run, server, spec, reason, words):
    world = server.world
    world.denied = frozenset({("patch", "PersistentVolume")})
    world.declare(**spec)
    for _ in range(6):
        await watch(world)
    attention = world.zone().status.attention
    assert attention.reason == reason
    table = (await run("status", "zone")).stdout
    assert table.splitlines()[1] == f"To do:    {attention.message}"
    assert table.count(words) == 1
    assert words in (await run("status")).stdout
    data = json.loads((await run("status", "zone", "-o", "json")).stdout)
    assert data["attention"] == [attention.model_dump()]


async def test_an_unconfirmed_task_is_shown(run, server):
    server.world.ask("rescue", type="RecoverQuorum")
    server.world.down |= {"zone-1", "zone-2"}
    await watch(server.world)
    table = (await run("status", "zone")).stdout
    assert "Confirm or delete task rescue" in table.partition("State:")[0]


async def test_an_unreachable_server_is_named_once(run, server):
    world = await with_fitness(server.world)
    world.down.add("zone-2")
    await watch(world)
    summary, _ = (await run("status", "zone")).stdout.split("\n\n")
    assert len(re.findall("zone-2 is (unreachable|down)", summary)) == 1
