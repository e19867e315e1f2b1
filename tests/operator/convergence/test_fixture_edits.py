"""Manifests are edited at random, while the operator is killed and the zone is restored.

FIXTURE_SEEDS=100:400 runs other seeds.
"""

import contextlib
import os

import pytest

from onezone_operator.fixtures import plan
from onezone_operator.models.fixture_kinds import FIXTURES
from tests.operator.support.cloud import settled_world
from tests.operator.support.edits.manifests import SEEDS_PER_ROUND, SHAPES
from tests.operator.support.edits.run import Run, SimulatedClient, Violation
from tests.operator.support.edits.zone import SimulatedZone

pytestmark = pytest.mark.timeout(600)

SEEDS = range(*map(int, os.environ.get("FIXTURE_SEEDS", f"0:{SEEDS_PER_ROUND}").split(":")))
EDITS = 24


async def live(seed, directory):
    world = await settled_world(SimulatedZone.session)
    with contextlib.closing(SimulatedZone(directory)) as zone:
        world.admin, world.client = zone, SimulatedClient(status_seconds=10, call_seconds=60)
        world.client.zone = zone
        await Run(seed, world, zone).live(EDITS)


def test_every_kind_is_edited():
    assert {each.kind for each in SHAPES.values()} == FIXTURES.keys()


@pytest.mark.parametrize("seed", SEEDS)
async def test_the_zone_follows_the_manifests(seed, tmp_path):
    await live(seed, tmp_path)


async def test_a_second_rename_after_the_operator_was_away_keeps_the_object(tmp_path):
    await live(513, tmp_path)


async def test_an_operator_that_waits_for_no_successor_is_caught(tmp_path, monkeypatch):
    async def search():
        for seed in range(5 * SEEDS_PER_ROUND):
            await live(seed, tmp_path / str(seed))

    monkeypatch.setattr(plan._Planner, "_await_successor", lambda _: None)
    with pytest.raises(Violation, match="nothing that stays declared is lost"):
        await search()
