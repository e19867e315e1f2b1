"""A zone among drains, lost nodes, backup tools, volume snapshots and admission policies.

``ONEZONE_HISTORIES=200 pytest …`` runs more seeds.
"""

import os

import pytest

from tests.operator.support import nodes
from tests.operator.support.admission import Refuse
from tests.operator.support.neighbours import History
from tests.operator.support.settling import settle, watch
from tests.operator.support.world import World


@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", range(int(os.environ.get("ONEZONE_HISTORIES", "3"))))
async def test_other_tools_may_do_anything_and_it_converges(seed):
    history = History(seed)
    try:
        await history.run()
    except Exception as error:
        error.add_note("\n".join(history.log))
        raise


async def test_a_drain_before_the_fourth_server_is_admitted_leaves_no_majority():
    world = World()
    for name in "abc":
        nodes.add_node(world, name)
    world.declare(replicas=3)
    await settle(world)
    world.policies.append(Refuse("Pod"))
    world.declare(replicas=5)
    await watch(world)
    nodes.drain(world, "b")
    world.policies.clear()
    world.step()
    assert ("Pod", "zone-1") in world.objects
    assert (len(world.members), nodes.most_in_one(world)) == (3, 1)
