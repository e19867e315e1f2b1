"""The route of a zone whose volumes went back to an earlier term."""

import pytest

from onezone_operator import naming
from onezone_operator.errors import FactsChanged
from onezone_operator.execute.executor import Executor
from onezone_operator.kube.observe import observe_kubernetes
from onezone_operator.reconcile.servers.routing import ResetRoute
from onezone_operator.reconcile.steps import RepairRoute
from tests.operator.support.cluster import ZONE
from tests.operator.support.reverts import VolumeSnapshots
from tests.operator.support.settling import grown, settle, watch

SLICE = "EndpointSlice", naming.leader_slice_name(ZONE)


def route(world):
    annotations = world.objects[SLICE]["metadata"]["annotations"]
    return annotations[naming.LEADER_ANNOTATION], int(annotations[naming.TERM_ANNOTATION])


def elect(world, *ordinals):
    for ordinal in ordinals:
        world._lead(f"{ZONE}-{ordinal}")
        world.step()
        world.touch(world.objects[SLICE], spec=False)


async def reverted(*ordinals):
    world = await grown()
    snapshots = VolumeSnapshots(world)
    elect(world, *ordinals)
    assert snapshots.fits(world)
    snapshots.revert(world)
    world.step()
    assert route(world)[1] > world.term
    return world


@pytest.mark.parametrize("last_leader", [0, 1], ids=["same address", "another address"])
async def test_the_confirmed_leader_gets_the_route_and_hooks_work_again(last_leader):
    world = await reverted(1, 2, last_leader)
    await watch(world)
    await settle(world)
    assert route(world) == (world.leader, world.term)
    elect(world, 2)
    assert route(world) == (f"{ZONE}-2", world.term)


async def planned_reset(world):
    """Return the execution of a reset that is planned from what is true now."""
    observed = (await observe_kubernetes(world.fork(), world.zone())).zone
    pod = observed.pod(world.leader)
    step = ResetRoute(RepairRoute(pod.name, pod.address, pod.node, pod.uid, world.term))
    return Executor(world, world, world.zone(), observed, None).execute(step)


async def test_a_leader_that_was_deposed_meanwhile_does_not_lower_the_term():
    world = await reverted(1, 2, 1)
    before, execution = route(world), await planned_reset(world)
    elect(world, 2)
    with pytest.raises(FactsChanged, match="no quorum confirms"):
        await execution
    assert route(world) == before


async def test_a_slice_that_was_written_meanwhile_keeps_its_term():
    world = await reverted(1, 2, 1)
    before, execution = route(world), await planned_reset(world)
    world.touch(world.objects[SLICE], spec=False)
    with pytest.raises(FactsChanged, match="later than"):
        await execution
    assert route(world) == before
