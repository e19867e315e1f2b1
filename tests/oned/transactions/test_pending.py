"""The leader's own decisions are cancelled at any moment, also while they wait for a row."""

import asyncio

import pytest

from oned.model.tables.rows import Key
from oned.transactions.row_locks import Pending


async def test_a_wait_can_be_cancelled_just_as_its_row_changes():
    pending, row = Pending(), Key("vm_pool", "oid", 1)
    change = asyncio.get_running_loop().create_future()
    pending.touch([row], change)
    waiter = asyncio.create_task(pending.turn(row))
    await asyncio.sleep(0)
    change.set_result(None)
    waiter.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiter
    assert len(pending) == 0
