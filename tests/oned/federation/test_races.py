"""Rare orders of events between zones."""

import asyncio

import pytest

from oned.model.federation import log
from oned.resources.federation import promotion, serving
from tests.oned.federation.scenarios import add_user, scenario


@pytest.fixture
def short_log(monkeypatch):
    monkeypatch.setattr(log, "RECORDS_MAX", 2)
    monkeypatch.setattr(serving, "PAGE_ROWS", 2)


@scenario
async def test_a_caller_sees_its_write_although_the_slave_needs_a_snapshot(world, short_log):
    master, slave = await world.federate(2)
    slave.database.writer = slow_disk = world.spawn(asyncio.sleep(10))
    await add_user(master, "alice")
    call = world.spawn(add_user(slave, "bob"))
    for number in range(16):
        await add_user(master, f"user-{number}")
    slow_disk.cancel()
    slave.database.writer = world.spawn(slave.database._write())
    await call
    assert "bob" in slave.names()


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.001)


@scenario
async def test_a_handover_that_arrives_during_a_snapshot_leaves_a_master(world, short_log):
    master, forced, successor = await world.federate(3)
    await successor.decide(promotion.promote)
    world.loses = lambda _request: True
    await until(lambda: master.status.master_id == successor.status.zone_id)
    world.isolate(master)
    world.loses = lambda _request: False
    await forced.decide(promotion.promote, force=True)
    await until(lambda: log.replica(successor.database).is_partial)
    world.cut = {frozenset((forced, successor))}
    await asyncio.sleep(15)
    await world.settle()
    # The role went back to the forced zone, and the successor asked for it again.
    assert [zone.status.role for zone in world.zones] == ["slave", "slave", "master"]
