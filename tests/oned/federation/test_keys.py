"""Zones replace their federation keys, and others follow."""

import asyncio

import pytest
from msgspec.structs import replace

from oned.model.calls.failures import Failure
from oned.model.federation import membership, successions
from oned.model.federation.membership import INVITATIONS, MEMBERS
from oned.model.pools.encryption import AttributeCipher
from oned.resources.federation import certificates, expulsions, promotion
from tests.oned.federation.rejoining import rejoin
from tests.oned.federation.scenarios import ALICE, add_user, scenario
from tests.oned.federation.world import Refused


def trusted(zone):
    return {it.certificate for it in membership.members(zone.database)}


def signed(zone, former, certificate=None):
    """What the holder of a zone's disk can make."""
    cipher = AttributeCipher(zone.key_file.read_text())
    certificate = certificate or certificates.create("another", cipher).certificate
    return certificates.succession(former, certificate, cipher)


async def unaware(zone):
    return await zone.read("UNAWARE_OF_KEY", "federation.status")


async def expect_agreement(world):
    """Every zone trusts the present keys only, also by its rows and epoch, and shares a write."""
    world.cut.clear()
    await asyncio.sleep(20)
    await world.settle()
    present = {it.certificate for it in world.zones}
    for zone in world.zones:
        assert trusted(zone) == {it.certificate for it in MEMBERS.find(zone.database)} == present
        assert zone.services.membership.epoch.master.certificate in present
        assert await unaware(zone) == ""
        await add_user(zone, f"user-{next(world.steps)}")
    await world.settle()


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_zone_that_was_cut_off_learns_the_key_later(world, number):
    zones = await world.federate(3)
    zone, old = zones[number], zones[number].certificate
    world.isolate(zones[2])
    assert await zone("federation.replacekey") == zone.services.zone_id
    await asyncio.sleep(1)
    assert (old in trusted(zones[1 - number]), old in trusted(zones[2])) == (False, True)
    assert await unaware(zone) == "101"
    await expect_agreement(world)
    assert zone.certificate != old


@scenario
async def test_both_sides_of_a_partition_replace_their_keys_twice(world):
    master, slave, _ = await world.federate(3)
    world.isolate(slave)
    for zone in (master, slave, master, slave):
        await zone("federation.replacekey")
    slave.fail_over()
    await expect_agreement(world)


@scenario
async def test_a_slave_hears_from_the_master_that_a_zone_beyond_its_reach_knows_its_key(world):
    _, slave, other = await world.federate(3)
    world.cut.add(frozenset((slave, other)))
    await slave("federation.replacekey")
    await asyncio.sleep(12)
    assert (await unaware(slave), slave.certificate in trusted(other)) == ("", True)


@pytest.mark.parametrize("replacing", [0, 1], ids=["master replaces", "slave replaces"])
@pytest.mark.parametrize("restored", [0, 1], ids=["master restored", "slave restored"])
@scenario
async def test_a_restore_brings_no_former_key_back(world, replacing, restored):
    zones = await world.federate(2)
    backup, old = zones[restored].backup(), zones[replacing].certificate
    await zones[replacing]("federation.replacekey")
    await asyncio.sleep(1)
    zones[restored].restore(backup)
    assert old not in trusted(zones[restored])
    await expect_agreement(world)


def load_on_empty_disk(zone, backup):
    zone.fail_over(lambda: zone.database.connection.deserialize(backup))
    zone.restore(backup)


@scenario
async def test_a_master_on_an_empty_disk_follows_a_slaves_newer_key(world):
    master, slave = await world.federate(2)
    backup = master.backup()
    await slave("federation.replacekey")
    await asyncio.sleep(1)
    load_on_empty_disk(master, backup)
    assert slave.certificate not in trusted(master)
    await expect_agreement(world)


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_copy_with_a_retired_key_writes_nothing_shared_until_it_rejoins(world, number):
    zones = await world.federate(2)
    zone, other, backup = zones[number], zones[1 - number], zones[number].backup()
    await zone("federation.replacekey")
    await asyncio.sleep(1)
    zone.fail_over(lambda: zone.database.connection.deserialize(backup))
    await asyncio.sleep(1)
    assert await zone.read("REPLACED", "federation.status") == "1"
    assert "was replaced" in await zone.read("ERROR", "federation.status")
    for call in (
        ("user.allocate", "late", "a-secret", "core"),
        ("federation.replacekey",),
        ("federation.invite", "east", 60),
        ("federation.promote", True),
    ):
        with pytest.raises(Refused, match="was replaced"):
            await zone(*call)
    assert zone.certificate not in trusted(other)

    await other("federation.promote", True)
    oid = zone.services.zone_id
    assert await rejoin(world, zone, other, str(await zone.read("NAME", "zone.info", oid))) == oid
    await expect_agreement(world)


@scenario
async def test_only_the_present_key_names_a_successor(world):
    master, slave, other = zones = await world.federate(3)
    await slave("federation.replacekey")
    await expect_agreement(world)
    before, stranger = [it.services.membership for it in zones], world.add()
    for ignored in (
        signed(slave, slave.credentials),
        signed(stranger, stranger.credentials, other.certificate),
        signed(other, other.credentials, slave.certificate),
    ):
        for zone in zones:
            await zone.federation.introduce((ignored,))
    genuine = signed(other, other.credentials)
    for forged in (
        replace(genuine, signature="00"),
        replace(genuine, signature="no digits"),
        replace(genuine, certificate=stranger.certificate),
        signed(other, other.credentials, "no certificate"),
    ):
        with pytest.raises(Failure, match="not signed"):
            await master.federation.introduce((forged,))
    assert [it.services.membership for it in zones] == before


@pytest.mark.parametrize("is_known", [True, False], ids=["after", "before"])
@scenario
async def test_an_expulsion_of_an_earlier_certificate_covers_its_successors(world, is_known):
    master, slave, other = await world.federate(3)
    old = slave.certificate
    if not is_known:
        world.isolate(slave)
    await slave("federation.replacekey")
    await asyncio.sleep(6)
    await other.decide(expulsions.learn, [membership.digest(old)])
    await world.settle(master, other)
    await asyncio.sleep(12)
    assert trusted(master) == trusted(other) == {master.certificate, other.certificate}


@scenario
async def test_successions_are_bounded_and_reach_a_new_zone_and_a_new_master(world):
    master, slave = await world.federate(2)
    await master.invite("unused")
    for _ in range(successions.KEPT_MAX + 2):
        await master("federation.replacekey")
        await asyncio.sleep(1)
    assert INVITATIONS.find(master.database) == []
    await world.add().join(master)
    await slave("federation.replacekey")
    await slave.decide(promotion.promote)
    await expect_agreement(world)
    assert master.status.master_id == 100
    kept = {len(it.services.membership.successions) for it in world.zones}
    assert kept == {successions.KEPT_MAX + 1}


@scenario
async def test_refusals(world):
    master = world.add()
    with pytest.raises(Refused, match="in no federation"):
        await master("federation.replacekey")
    await master.invite("east")
    await add_user(master, "alice")
    with pytest.raises(Refused, match="Only the group oneadmin"):
        await master("federation.replacekey", session=ALICE)
    assert master.certificate == master.credentials.certificate
