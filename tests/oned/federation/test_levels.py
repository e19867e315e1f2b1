"""The federation's level rises once all of its zones know the next one."""

import asyncio

import pytest

from oned.model.calls.failures import Failure
from oned.model.federation import membership
from oned.model.tables.levels import LATEST
from oned.resources.federation import promotion, roles, upkeep
from tests.oned.federation.rejoining import join, token_for
from tests.oned.federation.scenarios import add_user, scenario, set_level, store_level
from tests.oned.federation.world import Refused

NEXT = LATEST + 1
"""The zone level that brings federation level 5."""


@pytest.fixture(autouse=True)
def _next_level(monkeypatch):
    monkeypatch.setitem(membership.ZONE_LEVELS, 5, NEXT)


@pytest.fixture
def outdated(monkeypatch):
    """The federation level that a zone knows, by its ID, for those that are below the floor."""
    known, supported, keep_up = {}, membership.supported, upkeep.keep_up

    def own_level(reader):
        return known.get(membership.zone_id(reader)) or supported(reader)

    def keep_up_once_upgraded(call, *arguments):
        if call.zone_id not in known:
            keep_up(call, *arguments)

    monkeypatch.setattr(membership, "supported", own_level)
    monkeypatch.setattr(upkeep, "keep_up", keep_up_once_upgraded)
    return known


@pytest.mark.parametrize("level", [1, 2])
@pytest.mark.parametrize("order", [(0, 100, 101), (100, 0, 101), (101, 100, 0)])
@scenario
async def test_a_stored_federation_below_the_floor_reaches_it(world, outdated, level, order):
    zones = dict(zip((0, 100, 101), await world.federate(3), strict=True))
    outdated |= dict.fromkeys(zones, level)
    for zone in zones.values():
        store_level(zone, level)
    for number in order:
        del outdated[number]
        await asyncio.sleep(10)
        await add_user(zones[0], f"user-{number}")
        if 0 in outdated:
            with pytest.raises(Refused, match="level 3 is not supported by zone 0"):
                await add_user(zones[number], "refused")
        elif 101 in outdated:
            await asyncio.sleep(10)
            assert f"user-{number}" not in zones[101].names("user_pool")
    await asyncio.sleep(10)
    await add_user(zones[101], "last")
    await world.settle()
    for zone in zones.values():
        assert {"user-0", "user-100", "user-101", "last"} <= set(zone.names("user_pool"))
        assert zone.status.level == 4
        assert {it.level for it in membership.members(zone.database)} == {4}


@scenario
async def test_no_zone_joins_beside_one_below_the_floor(world, outdated):
    master, _ = await world.federate(2)
    outdated[100] = 2
    await master.decide(upkeep.keep_up, 100, 2)
    with pytest.raises(Refused, match="level 3 is not supported by zone 100"):
        await join(world.add(), await token_for(master, "west"))


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0)])
@scenario
async def test_the_level_rises_with_the_last_zone(world, order):
    zones = await world.federate(3)
    for number in order:
        assert [zone.status.level for zone in zones] == [4, 4, 4]
        set_level(zones[number], NEXT)
        await add_user(zones[1], f"user-{number}")
        await asyncio.sleep(10)
        await world.settle()
    assert [(zone.status.level, zone.status.epoch) for zone in zones] == [(5, 1)] * 3
    with pytest.raises(Failure, match="has level 5, and the new zone knows 4"):
        await world.add().join(zones[0])


@scenario
async def test_a_slave_that_missed_the_rise_can_be_promoted(world):
    master, slave, other = zones = await world.federate(3)
    set_level(slave, NEXT)
    await asyncio.sleep(5)
    world.isolate(slave)
    for zone in (master, other):
        set_level(zone, NEXT)
    await asyncio.sleep(10)
    assert [zone.status.level for zone in zones] == [5, 4, 5]
    await slave.decide(promotion.promote, force=True)
    await world.settle()
    await asyncio.sleep(10)
    assert [(zone.status.level, zone.status.master_id) for zone in zones] == [(5, 100)] * 3


@scenario
async def test_a_backup_from_before_the_rise_keeps_an_earlier_expulsion(world):
    master, slave, _ = await world.federate(3)
    backup = master.backup()
    await master.decide(roles.expel, 101)
    await world.settle(master, slave)
    for zone in (master, slave):
        set_level(zone, NEXT)
    await asyncio.sleep(10)
    master.restore(backup, on_empty_disk=True)
    await asyncio.sleep(10)
    assert "has level 5: upgrade this zone" in await master.read("WAITING", "federation.status")
    set_level(master, NEXT)
    await world.settle(master, slave)
    assert (master.status.level, [it.zone_id for it in slave.status.members]) == (5, [0, 100])


@scenario
async def test_an_idle_federation_writes_nothing(world):
    await world.federate(3)
    await asyncio.sleep(10)
    entries = []
    world.applied = lambda _zone, change: entries.append(change)
    await asyncio.sleep(30)
    assert entries == []
