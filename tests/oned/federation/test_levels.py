"""The federation's level rises once all of its zones know the next one."""

import asyncio

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables.levels import Level
from oned.resources.federation import promotion, roles
from tests.oned.federation.scenarios import add_user, scenario, set_level


async def old_federation(world):
    zones = [world.add() for _ in range(3)]
    for zone in zones:
        set_level(zone, Level.SAFEGUARDS)
    for slave in zones[1:]:
        await slave.join(zones[0])
    await world.settle()
    return zones


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0)])
@scenario
async def test_the_level_rises_with_the_last_zone(world, order):
    zones = await old_federation(world)
    for number in order:
        assert [zone.status.level for zone in zones] == [1, 1, 1]
        set_level(zones[number], Level.FITNESS)
        await add_user(zones[1], f"user-{number}")
        await asyncio.sleep(10)
        await world.settle()
    assert [(zone.status.level, zone.status.epoch) for zone in zones] == [(2, 1)] * 3
    set_level(late := world.add(), Level.SAFEGUARDS)
    with pytest.raises(Failure, match="has level 2, and the new zone knows 1"):
        await late.join(zones[0])


@scenario
async def test_a_slave_that_missed_the_rise_can_be_promoted(world):
    master, slave, other = zones = await old_federation(world)
    set_level(slave, Level.FITNESS)
    await asyncio.sleep(5)
    world.isolate(slave)
    for zone in (master, other):
        set_level(zone, Level.FITNESS)
    await asyncio.sleep(10)
    assert [zone.status.level for zone in zones] == [2, 1, 2]
    await slave.decide(promotion.promote, force=True)
    await world.settle()
    await asyncio.sleep(10)
    assert [(zone.status.level, zone.status.master_id) for zone in zones] == [(2, 100)] * 3


@scenario
async def test_a_backup_from_before_the_rise_keeps_an_earlier_expulsion(world):
    master, slave, _ = await old_federation(world)
    backup = master.backup()
    await master.decide(roles.expel, 101)
    await world.settle(master, slave)
    for zone in (master, slave):
        set_level(zone, Level.FITNESS)
    await asyncio.sleep(10)
    master.restore(backup, on_empty_disk=True)
    await asyncio.sleep(10)
    assert "has level 2: upgrade this zone" in await master.read("WAITING", "federation.status")
    set_level(master, Level.FITNESS)
    await world.settle(master, slave)
    assert (master.status.level, [it.zone_id for it in slave.status.members]) == (2, [0, 100])


@scenario
async def test_an_idle_federation_writes_nothing(world):
    await world.federate(3)
    await asyncio.sleep(10)
    entries = []
    world.applied = lambda _zone, change: entries.append(change)
    await asyncio.sleep(30)
    assert entries == []
