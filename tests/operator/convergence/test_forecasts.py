"""A forecast has exactly the restarts and changes of members that the operator then carries out."""

import contextlib
import pickle
import random
from dataclasses import replace

import pytest

from onezone_operator.errors import OperatorError
from onezone_operator.execute.executor import Executor
from onezone_operator.kube.observe import observe_kubernetes
from onezone_operator.reconcile.forecast import STEPS_MAX, forecast
from onezone_operator.reconcile.steps import (
    DeleteVolume,
    Nothing,
    RegisterMember,
    RemoveMember,
    ReplacePod,
    SetReplicas,
    Step,
    Wait,
)
from tests.operator.support.convergence import prepare
from tests.operator.support.former import PRESENT, former_zone
from tests.operator.support.operations import EXPOSED, LARGER, OPERATIONS, SCHEDULE
from tests.operator.support.settling import grown
from tests.operator.support.world import SETTINGS

AWAITED = {
    "replace the leader's volume": "NoLeader",
    "replace a follower's volume": "ServerNotReady",
    "repair the route": "NoLeader",
    "wake": "Unknown",
    "fence the leader": "ServerFenced",
    "fence a follower": "ServerFenced",
    "fence another": "ServerFenced",
    "rotate the authority": "ClientsLearnAuthority",
    "recover the quorum": "Uncertain",
    "restore in place": "Founding",
    "import an OpenNebula": "ImportChecking",
}
"""The operations whose forecast ends at a wait, with its reason."""

CHANGES = (
    {"replicas": 1},
    {"replicas": 5},
    {"image": "oned:2"},
    {"logLevel": "debug"},
    {"resources": {"requests": {"cpu": "1"}}},
    {"networkPolicy": {"enabled": True}},
    {"console": EXPOSED},
    {"tls": {"dnsNames": ["front.example"]}},
    {"updateStrategy": {"holdLevel": True}},
    {"backup": SCHEDULE},
    LARGER,
)


def decisive(steps):
    """Return the steps that start, stop, add or remove servers, without their uids."""
    kinds = (RegisterMember, RemoveMember, ReplacePod, DeleteVolume, SetReplicas)
    return [
        (type(step).__name__, getattr(step, "server", None), getattr(step, "after", None))
        for step in steps
        if isinstance(step, kinds)
    ]


async def foreseen(world):
    zone = world.zone().completed(image=SETTINGS.oned_image, operator_namespace=None)
    observed = (await observe_kubernetes(world, zone)).zone
    reports = await world.read_reports({pod.name: pod.address for pod in observed.pods})
    steps = forecast(zone, replace(observed, reports=reports), world.now)
    assert len(steps) < STEPS_MAX, [step.sentence for step in steps]
    return steps


@pytest.fixture
def carry_out(monkeypatch):
    """Return a function that runs the operator until the zone rests, and returns its steps."""
    execute = Executor.execute
    steps = []

    async def noting(executor, step):
        sentence = await execute(executor, step)
        steps.append(step)
        return sentence

    async def run(world):
        monkeypatch.setattr(Executor, "execute", noting)
        for _ in range(120):
            with contextlib.suppress(OperatorError):
                await world.run_pass()
            world.step()
            if len(steps) > 3 and all(isinstance(step, Nothing) for step in steps[-3:]):
                break
            if len(steps) > 12 and len(set(map(repr, steps[-12:]))) == 1:
                break
        return steps

    return run


@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda it: it.name)
async def test_each_operation(operation, carry_out):
    world = pickle.loads(await prepare(operation))
    *steps, last = await foreseen(world)
    expected, taken = decisive(steps), decisive(await carry_out(world))
    assert isinstance(last, Wait | Nothing), last.sentence
    assert last.awaited == AWAITED.get(operation.name), (last.sentence, expected, taken)
    assert expected == (taken if isinstance(last, Nothing) else taken[: len(expected)])


@pytest.mark.parametrize("seed", range(15))
async def test_random_changes(seed, carry_out):
    world = await grown()
    for change in random.Random(seed).sample(CHANGES, 3):
        world.declare(**change)
    steps = await foreseen(world)
    assert decisive(steps) == decisive(await carry_out(world))


async def test_the_upgrade_that_moves_a_zone_to_https(carry_out):
    world = await former_zone(console=EXPOSED)
    world.declare(image=PRESENT)
    steps = await foreseen(world)
    assert isinstance(steps[-1], Nothing), [step.sentence for step in steps]
    assert decisive(steps) == decisive(await carry_out(world))
    assert len(decisive(steps)) == 3


def test_a_step_must_state_its_effect():
    class Silent(Step):
        sentence = "Doing something"

    with pytest.raises(TypeError, match="effect"):
        Silent()
