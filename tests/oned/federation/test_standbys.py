"""A standby follows a zone through every change of its role, and takes its place."""

import asyncio
import json

import pytest

from oned.model import standby
from oned.model.tables import attributes
from oned.resources.federation import promotion, roles
from tests.oned.federation.rejoining import rejoin
from tests.oned.federation.scenarios import add_user, scenario
from tests.oned.federation.standby_site import ARCHIVE, ENDPOINT, Site
from tests.oned.federation.world import Refused


async def federation(world):
    master, *slaves = zones = [world.add(archive=ARCHIVE) for _ in range(3)]
    for slave in slaves:
        await slave.join(master)
    await world.settle()
    return zones


async def endpoints(world, oid):
    return {await it.read("TEMPLATE/ENDPOINT", "zone.info", oid) for it in world.zones}


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@pytest.mark.parametrize("mode", ["planned", "disaster"])
@scenario
async def test_the_promoted_standby_takes_its_primarys_place(world, number, mode):
    primary = (await federation(world))[number]
    site, oid, epoch = Site(world, primary), primary.services.zone_id, primary.status.epoch
    await primary("user.update", 0, "PHONE=1", 1)
    await add_user(primary, "before")
    await world.settle()
    await (site.hand_over() if mode == "planned" else site.follow())
    for notes in await site.notes("drill"), await site.promote(mode):
        assert f"the federation's {primary.status.role} {oid}" in notes
        assert "replaces the zone's federation key" in notes
        assert "the federation's password, which is not the standby's" in notes
    await world.settle()
    assert await endpoints(world, oid) == {ENDPOINT}
    await add_user(site.zone, "after")
    await world.settle()
    assert world.zones[2].names()[2:] == ["before", "after"]
    assert attributes.read(site.zone.database, standby.ENDPOINT) is None
    assert mode == "disaster" or site.zone.status.epoch == epoch + (number == 0)  # for its new key


@pytest.mark.parametrize("batch", [1, 1000])
@scenario
async def test_it_follows_a_join_a_new_role_and_a_departure(world, batch):
    master, primary = world.add(), world.add(archive=ARCHIVE)
    site = Site(world, primary)
    await add_user(master, "shared")
    await primary.join(master)
    await world.settle()
    await site.follow(batch)
    assert await site.own() == (100, ENDPOINT, "7")
    assert await site.zone.read("count(SERVER_POOL/*)", "zone.info", 0) == "0"
    for successor in primary, master:
        await successor.decide(promotion.promote)
        await world.settle()
        await site.follow(batch)
        assert site.zone.status.role == primary.status.role
    await primary.decide(roles.leave)
    await asyncio.sleep(5)
    await site.hand_over()
    assert "federation" not in await site.promote("planned")
    assert (await site.own(), site.zone.names()[2:]) == ((100, ENDPOINT, "7"), ["shared"])


@scenario
async def test_it_follows_a_zone_that_is_expelled_and_joins_again(world):
    master, primary, _ = await federation(world)
    site = Site(world, primary)
    await master("federation.expel", 100)
    await add_user(master, "meanwhile")
    await rejoin(world, primary, master)
    await world.settle()
    await site.hand_over()
    assert await site.own() == (100, ENDPOINT, "7")
    await site.promote("planned")
    await world.settle()
    assert (await endpoints(world, 100), site.zone.names()[2:]) == ({ENDPOINT}, ["meanwhile"])


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_standby_calls_no_zone_and_misses_none(world, number):
    zones = await federation(world)
    site, requests = Site(world, zones[number]), []
    for zone in zones:
        zone.federation.following(zone.database.term)
    await asyncio.sleep(10)
    world.loses = requests.append
    with pytest.raises(Refused, match="read-only standby"):
        await add_user(site.zone, "refused")
    await asyncio.sleep(30)
    assert requests == []
    assert not {"contact_seconds_ago", "slaves"} & site.zone.federation.report().keys()


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_primary_that_returns_learns_that_it_was_replaced(world, number):
    primary = (await federation(world))[number]
    site = Site(world, primary)
    await site.follow()
    await site.promote("force")
    world.zones.append(primary)
    primary.fail_over()
    await asyncio.sleep(1)
    assert "was replaced" in await primary.read("ERROR", "federation.status")
    with pytest.raises(Refused, match="was replaced"):
        await add_user(primary, "stray")
    await add_user(site.zone, "after")
    await world.settle(*world.zones[:3])
    assert {it.addresses for it in world.zones[2].status.members} >= {"standby:2638"}


@scenario
async def test_a_slave_finds_a_master_with_a_new_key_and_address_that_still_recovers(world):
    master, slave, silent = await federation(world)
    site = Site(world, master)
    await site.follow()
    world.cut.add(frozenset((site.zone, silent)))
    await site.promote("disaster")
    slave.fail_over()
    await asyncio.sleep(10)
    assert site.zone.status.is_recovering
    assert "restored" in await slave.read("ERROR", "federation.status")
    assert master.certificate not in {it.certificate for it in silent.status.members}
    await world.settle()


@scenario
async def test_a_collector_of_the_primary_misses_nothing_after_a_promotion(world):
    primary = world.add(archive=ARCHIVE)
    site = Site(world, primary)
    for name in ("lost-1", "lost-2", "lost-3"):
        await add_user(primary, name)
    cursor = json.loads((await primary("zone.audit")).split("\n")[-1])["id"]
    await site.promote("disaster")
    await add_user(site.zone, "after")
    lines = (await site.zone("zone.audit", str(cursor))).split("\n")[1:]
    calls = [json.loads(line)["call"] for line in lines]
    assert calls == ["zone.restore", "one.zone.promote", "one.user.allocate"]
