"""A zone adopts a new ``one_key``, and stays in its federation."""

import asyncio

import pytest
from lxml import etree

from oned.model.pools.encryption import AttributeCipher
from oned.resources.federation import keys
from oned.resources.zone import one_key
from tests.oned.federation.rejoining import VM, join, token_for
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused

NEW = "n" * 32
SECRET = "TEMPLATE/SECRET_ACCESS_KEY"


def put_key(zone, key=NEW):
    old = zone.key_file.read_text()
    zone.key_file.write_text(key)
    return old


def stored(zone, market):
    ((body,),) = zone.rows("SELECT body FROM marketplace_pool WHERE oid = ?", market)
    return etree.fromstring(body).findtext(SECRET)


def adopt(zone, old, *, is_lost=False, session=None):
    return zone("zone.adoptkey", zone.services.zone_id, old, is_lost, session=session)


@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_secrets_of_rows_and_of_the_log_reach_other_zones(world, number, restarts):
    zones = await world.federate(3)
    zone, behind = zones[number], zones[2]
    world.isolate(behind)
    market = await zone("market.allocate", MARKET)
    for key in ("m" * 32, NEW):
        old = put_key(zone, key)
        if restarts:
            zone.fail_over()
        for _repetition in range(2):
            await adopt(zone, old)
    assert certificate_key_opens(zone, NEW)
    await zone("federation.replacekey")
    if number:
        await zone("federation.promote", False)
        await asyncio.sleep(5)
    await world.add().join(zone)
    await world.settle()
    for each in world.zones:
        assert await each.read(SECRET, "market.info", market, True) == "hidden"

    shown = stored(zone, market)
    await zone("market.update", market, f'SECRET_ACCESS_KEY="{shown}" NOTE=1', 1)
    await world.settle()
    assert await behind.read(SECRET, "market.info", market, True) == "hidden"
    await zone("market.update", market, "SECRET_ACCESS_KEY=changed", 1)
    assert AttributeCipher(NEW).open(stored(zone, market)) == "changed"


def certificate_key_opens(zone, key):
    return AttributeCipher(key).open(zone.services.membership.credentials.sealed_key) is not None


@scenario
async def test_a_backup_from_before_opens_with_both_keys(world):
    _, slave = await world.federate(2)
    backup, old = slave.backup(), put_key(slave)
    await adopt(slave, old)
    await slave("federation.replacekey")
    slave.restore(backup)
    assert slave.changes.read(keys.chain) is None
    await adopt(slave, old)
    assert slave.changes.read(keys.chain) is not None
    await world.settle()


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_zone_that_lost_its_key_is_told_the_way_back(world, number):
    zones = await world.federate(2)
    zone, other = zones[number], zones[1 - number]
    market, vm = await zone("market.allocate", MARKET), await zone("vm.allocate", VM, True)
    await world.settle()
    world.isolate(zone)  # A real link needs the key.
    put_key(zone)
    zone.fail_over()
    with pytest.raises(Refused, match="adopt-key --lost', and join again with a new token"):
        await zone("federation.replacekey")
    await adopt(zone, "", is_lost=True)
    with pytest.raises(Refused, match="lost with its former one_key: join again with a new token"):
        await zone("federation.replacekey")
    await other("federation.promote", True)
    oid = zone.services.zone_id
    token = await token_for(other, str(await zone.read("NAME", "zone.info", oid)))
    world.cut.clear()
    assert await join(zone, token) == oid
    await world.settle()
    assert await zone.read(SECRET, "market.info", market, True) == "hidden"
    assert await zone.read("NAME", "vm.info", vm) == "kept"
    await zone("federation.replacekey")


@scenario
async def test_a_running_leader_still_has_a_key_that_is_thought_lost(world):
    _, slave = await world.federate(2)
    put_key(slave)
    await adopt(slave, "", is_lost=True)
    assert certificate_key_opens(slave, NEW)


@scenario
async def test_refusals_change_nothing(world, monkeypatch):
    zone, _ = await world.federate(2)
    await add_user(zone, "alice")
    await world.settle()
    old, before = zone.key_file.read_text(), zone.backup()
    for in_file, given, said in (
        (old, old, "still the zone's key"),
        ("short", old, "no usable file"),
        (NEW, "short", "no one_key"),
        (NEW, "x" * 32, "this is not the key"),
        (NEW, NEW, "this is not the key"),
    ):
        put_key(zone, in_file)
        with pytest.raises(Refused, match=said):
            await adopt(zone, given, is_lost=True)
    with pytest.raises(Refused, match="Only the group oneadmin"):
        await adopt(zone, old, session=ALICE)
    with pytest.raises(Refused, match="its own endpoints"):
        await zone("zone.adoptkey", 100, old, False)
    zone.fail_over()
    with pytest.raises(Refused, match="no longer has the key"):
        await adopt(zone, "")
    monkeypatch.setattr(one_key, "FORMER_MAX", 0)
    with pytest.raises(Refused, match="former keys at most"):
        await adopt(zone, old)
    assert zone.backup() == before
