"""The leader resends an order only if its output stops changing. The clock is simulated."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from oned.controller import sender
from oned.controller.links import Links
from oned.model.tables.orders import Target
from proof.sim.clock import Clock
from proof.sim.loop import Agenda, Loop

TIMEOUT = 10
COPY_SECONDS = 200


@pytest.mark.parametrize(
    ("stalls_at", "expected"),
    [(COPY_SECONDS, [0]), (60, [0, 60 + TIMEOUT + sender.GRACE_SECONDS])],
    ids=["advances", "repeats its output"],
)
def test_only_new_output_restarts_the_timeout(stalls_at, expected):
    agenda = Agenda()
    loop = Loop(agenda, Clock(), failed=pytest.fail)
    sent_at = []

    async def copy(_order, say):
        sent_at.append(agenda.now)
        for second in range(COPY_SECONDS if len(sent_at) == 1 else 0):
            say(f"{min(second, stalls_at)} bytes")
            await asyncio.sleep(1)
        return {"outcome": "done"}

    async def connect(_host, _token):
        return Mock(run=copy)

    async def send():
        async with asyncio.TaskGroup() as group:
            started = {}
            tasks = Mock(
                start=lambda key, work: started.update({key: group.create_task(work())}),
                cancel=lambda key: started[key].cancel(),
            )
            links = Links({"kvm": Mock(connect=connect)}, {"history": "zone", "term": 1}, tasks)
            changes = Mock(read=lambda *_: {"id": "order", "timeout_seconds": TIMEOUT})
            locks = Mock(explain=lambda result: result)
            orders = sender.Sender(changes, links, tasks, AsyncMock(), locks=locks, closed=Mock())
            row = Mock(target=Target(driver="kvm", host="node"))
            result = await orders._result("vm-0", row, sender.Progress())
            links.close()
        return result

    sending = loop.create_task(send())
    while agenda.run_one(2 * COPY_SECONDS):
        pass
    assert sending.result() == {"outcome": "done"}
    assert sent_at == pytest.approx(expected, abs=1)
