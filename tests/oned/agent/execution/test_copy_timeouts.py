"""A copy outlasts its order's timeout for as long as it advances. The clock is simulated."""

import asyncio

import pytest

from oned.agent import agent
from oned.agent.execution.action import Action
from oned.agent.execution.progress import Meter
from oned.agent.facets.migrations import Progress
from oned.agent.storage import disks
from proof.orders import Subject, Vm
from proof.sim.clock import Clock
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import SimSystem
from proof.sim.loop import Agenda, Loop

TIMEOUT, COPY_SECONDS = 10, 100


@pytest.mark.parametrize(
    ("samples", "expected", "advances"),
    [
        ([(10, 90), (50, 60), (300, 0)], [(10, 100), (40, 100), (100, 100)], 3),
        ([(40, 60), (500, 70), (900, 60)], [(40, 100), (30, 100), (40, 100)], 1),
        ([(0, 0), (5, 0), (5, 900), (25, 880)], [(0, 0), (5, 5), (0, 900), (20, 900)], 2),
    ],
    ids=["converges", "outwritten", "a second disk is counted late"],
)
def test_only_a_falling_remainder_is_progress(samples, expected, advances):
    calls = []
    meter = Meter(lambda: calls.append(None))
    shown = [meter.update(Progress(sent, left, sent + left)) for sent, left in samples]
    assert [(job.sent, job.total) for job in shown] == expected
    assert len(calls) == advances


@pytest.mark.parametrize("leaders", [1, 2])
@pytest.mark.parametrize(
    ("subject", "stalls_at", "outcome", "ends_at"),
    [
        (Vm, COPY_SECONDS, "done", COPY_SECONDS),
        (Vm, 30, "failed", 30 + TIMEOUT),
        (Subject, COPY_SECONDS, "failed", TIMEOUT),
    ],
    ids=["advances", "stalls", "image"],
)
def test_a_file_is_copied_while_it_grows(
    monkeypatch, *, leaders, subject, stalls_at, outcome, ends_at
):
    agenda, order, endings = Agenda(), subject().order("copy", TIMEOUT), {}
    loop = Loop(agenda, Clock(), failed=pytest.fail)
    host = Hypervisor("node", loop)

    async def copy(attempt, _work):
        async def write(path):
            for second in range(COPY_SECONDS):
                host.files.write(path, bytes(size := min(second, stalls_at)))
                await attempt.say(f"{size} bytes")
                await asyncio.sleep(1)

        await disks.publish(attempt, disks.local(f"{attempt.system.home}/disk"), write)
        return {"outcome": "done"}

    async def lead(term):
        await asyncio.sleep(term - 1)
        connection = agent.Agent(SimSystem(host), {"history": "zone", "term": term})
        await connection.accept()
        endings[term] = (await connection.run(order, str))["outcome"], agenda.now

    async def lead_in_turn():
        await asyncio.gather(*map(lead, range(1, leaders + 1)), return_exceptions=True)

    monkeypatch.setitem(agent._ACTIONS, "copy", Action(copy))
    loop.create_task(lead_in_turn())
    while agenda.run_one(2 * COPY_SECONDS):
        pass
    assert endings[leaders] == (outcome, pytest.approx(ends_at, abs=3))
