"""The operator beside servers that hand over by themselves, as the daemon's own rules decide."""

import pytest

from tests.operator.support.settling import LATE, grown, settle, watch, with_fitness
from tests.operator.support.world import World


async def slowly(world: World) -> None:
    """An operator that is slower than the automatic transfers."""
    for _ in range(60):
        await world.run_pass()
        for _ in range(4):
            world.step()
        if world.is_as_desired():
            return
    raise AssertionError(world.zone().status.plan)


async def test_a_rollout_does_not_play_ping_pong_with_impaired_followers():
    world = await with_fitness(await grown(3), "zone-1", "zone-2")
    world.declare(image="oned:2")
    await slowly(world)
    assert world.hand_overs == 0
    assert len(world.automatic_transfers) <= 1


@pytest.mark.parametrize("passes", range(0, 12, 2))
async def test_a_rollout_survives_an_automatic_transfer_at_any_time(passes):
    world = await with_fitness(await grown(3))
    world.declare(image="oned:2")
    for _ in range(passes):
        await world.run_pass()
        world.step()
    impaired = str(world.leader)
    world.findings = {impaired: [LATE]}
    await settle(world)
    await watch(world)
    assert world.leader != impaired
    assert world.hand_overs + len(world.automatic_transfers) <= 2


@pytest.mark.parametrize("server", ["zone-0", "zone-2"])
async def test_a_chosen_leader_is_kept_until_it_is_released(server):
    world = await with_fitness(await grown(3))
    world.ask("keep", type="HandOver", server=server, despite=["cpu", "clock"])
    await settle(world)
    assert world.task("keep").status.message == f"{server} leads, and is kept despite clock, cpu"
    world.findings = {server: [LATE]}
    await watch(world)
    assert world.leader == server
    assert "an administrator keeps it" in world.zone().status.condition("AllServersFit").message
    world.ask("release", type="ReleaseLeader")
    await watch(world)
    assert world.task("release").has_succeeded
    assert world.leader != server


async def test_a_rollout_restarts_a_kept_leader():
    world = await with_fitness(await grown(3), "zone-2")
    world.ask("keep", type="HandOver", server="zone-2", despite=["all"])
    await settle(world)
    assert world.leader == "zone-2"
    world.declare(image="oned:2")
    await settle(world)
    assert (world.leader, world.kept) == ("zone-0", {})
