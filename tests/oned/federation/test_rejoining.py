"""A zone that is out comes back under its ID, and a join can always be repeated."""

import asyncio

import pytest
from msgspec.structs import replace

from oned.model.calls.failures import Failure
from oned.model.federation import log, membership
from oned.model.federation.joining import Application, Token
from oned.resources.federation import admission, promotion
from tests.oned.federation.rejoining import (
    EAST,
    NAME,
    add_vm,
    join,
    leave_as_release_0_4_did,
    owner_of,
    rejoin,
    token_for,
)
from tests.oned.federation.scenarios import add_user, scenario
from tests.oned.federation.world import ONEADMIN, Refused


async def leaves(_world, _master, zone):
    await zone("federation.leave")


async def leaves_unheard(world, _master, zone):
    world.isolate(zone)
    await zone("federation.leave")
    await asyncio.sleep(10)
    world.cut.clear()


async def left_under_0_4(_world, _master, zone):
    await leave_as_release_0_4_did(zone)


async def is_expelled(_world, master, _zone):
    await master("federation.expel", EAST)


async def is_expelled_and_deleted(_world, master, _zone):
    await master("federation.expel", EAST)
    await master("zone.delete", EAST)


@pytest.mark.parametrize(
    "way_out", [leaves, leaves_unheard, left_under_0_4, is_expelled, is_expelled_and_deleted]
)
@scenario
async def test_a_zone_comes_back_with_its_id_and_vms(world, way_out):
    master, zone = await world.federate(2)
    await add_user(zone, "alice")
    vm, former = await add_vm(zone, "alice"), zone.certificate
    await way_out(world, master, zone)
    await add_user(master, "bob")
    assert await rejoin(world, zone, master) == EAST
    assert await owner_of(zone, vm) == "2 alice 1 users"
    assert zone.names() == ["oneadmin", "serveradmin", "alice", "bob"]
    assert zone.certificate != former
    assert membership.digest(former) in master.services.membership.expelled
    assert len(log.newest(zone.database, most=9, characters=9999)) <= 2 < zone.status.sequence
    assert await zone.read("concat(OUT, LOST_WRITES)", "federation.status") == "00"
    assert await add_user(zone, "carol") == 4
    await world.add().join(master)
    assert sorted(it.zone_id for it in master.status.members) == [0, EAST, EAST + 1]


@pytest.mark.parametrize("way_out", [leaves, is_expelled])
@scenario
async def test_what_only_the_master_has_changed_needs_no_decision(world, way_out):
    master, zone = await world.federate(2)
    alice, bob = await add_user(zone, "alice"), await add_user(zone, "bob")
    await way_out(world, master, zone)
    await master("user.passwd", alice, "another-word")
    await master("user.delete", bob)
    await join(zone, await token_for(master))
    await world.settle()
    assert zone.names()[2:] == ["alice"]
    with pytest.raises(Refused, match="couldn't be authenticated"):
        await add_vm(zone, "alice")


@scenario
async def test_a_refused_zone_says_so_and_a_cut_off_one_does_not(world):
    master, zone, other = await world.federate(3)
    world.isolate(other)
    await master("federation.expel", EAST)
    await asyncio.sleep(10)
    assert [await it.read("OUT", "federation.status") for it in world.zones] == ["0", "1", "0"]
    assert zone.federation.report()["is_out"] is True


@scenario
async def test_a_zone_whose_join_a_forced_master_missed_keeps_its_id(world):
    master, successor = await world.federate(2)
    world.isolate(successor)
    zone = world.add()
    await zone.join(master)
    await asyncio.sleep(2)
    await add_user(zone, "lost")
    vm = await add_vm(zone, "lost")
    world.isolate(master)
    world.cut.add(frozenset((zone, successor)))
    await successor.decide(promotion.promote, force=True)
    world.cut.discard(frozenset((zone, successor)))
    token = await token_for(successor, "north")
    with pytest.raises(Refused, match=r"never got.*\n  user 2 \(lost\)"):
        await join(zone, token)
    assert await join(zone, token, keep=True) == EAST + 1
    await world.settle()
    assert successor.names("zone_pool") == ["OpenNebula", NAME, "north"]
    assert (await owner_of(zone, vm)).split()[1] == "lost"
    assert await successor("zone.allocate", "NAME=next ENDPOINT=http://next:2633/RPC2") > 100_000


@scenario
async def test_a_deposed_master_that_all_refuse_comes_back(world):
    master, successor, other = await world.federate(3)
    await add_user(master, "alice")
    vm = await add_vm(master, "alice")
    await world.settle()
    world.isolate(master)
    await successor.decide(promotion.promote, force=True)
    await successor("federation.expel", 0)
    await master("federation.expel", EAST)
    await asyncio.sleep(15)  # The third zone hears of the successor first.
    await world.settle(successor, other)
    await asyncio.sleep(15)
    assert (master.status.role, master.federation.report()["is_out"]) == ("master", True)
    assert await rejoin(world, master, successor, "OpenNebula") == 0
    await asyncio.sleep(15)
    await world.settle()
    assert (master.status.master_id, await owner_of(master, vm)) == (EAST, "2 alice 1 users")


@scenario
async def test_a_master_that_expelled_the_others_in_order_to_leave_expels_nobody_later(world):
    master, zone, other = await world.federate(3)
    await master("federation.expel", EAST)
    await asyncio.sleep(15)
    await zone("federation.promote", True)
    await zone("federation.expel", EAST + 1)
    await asyncio.sleep(15)
    with pytest.raises(Refused, match=r"this zone has expelled .*\n +zone 101"):
        await rejoin(world, zone, master)
    await zone("federation.expel", 0)
    await zone("federation.leave")
    await asyncio.sleep(15)
    await rejoin(world, zone, master)
    await asyncio.sleep(15)
    await world.settle()
    assert len(other.status.members) == 3


@scenario
async def test_the_founder_comes_back_from_a_backup_that_knows_no_federation(world):
    founder, successor = world.add(), world.add()
    await add_user(founder, "alice")
    vm, backup = await add_vm(founder, "alice"), founder.backup()
    await successor.join(founder)
    await world.settle()
    founder.restore(backup, on_empty_disk=True)
    await successor.decide(promotion.promote, force=True)
    with pytest.raises(Refused, match="run 'onezone federation invite OpenNebula' in the master"):
        await join(founder, await token_for(successor, "west"))
    assert await rejoin(world, founder, successor, "OpenNebula") == 0
    assert await owner_of(founder, vm) == "2 alice 1 users"


@scenario
async def test_a_slave_joins_the_federation_that_its_restored_master_founds_anew(world):
    master, zone = world.add(), world.add()
    backup = master.backup()
    await zone.join(master)
    await world.settle()
    await add_user(zone, "alice")
    vm = await add_vm(zone, "alice")
    master.restore(backup, on_empty_disk=True)
    assert await rejoin(world, zone, master, keep=True) == EAST
    assert await owner_of(zone, vm) == "2 alice 1 users"
    await add_vm(master, "alice")


@scenario
async def test_an_id_or_name_that_another_zone_has_is_refused_with_a_way_on(world):
    master, zone, other = world.add(), world.add(), world.add()
    backup = master.backup()
    await zone.join(master)
    await world.settle(master, zone)
    master.restore(backup, on_empty_disk=True)
    await other.join(master)
    await master("zone.allocate", f"NAME={NAME} ENDPOINT=http://elsewhere:2633/RPC2")
    token = await token_for(master, "east")
    with pytest.raises(Refused, match=r"zone 100 is called zone-2.* join with --new-id"):
        await join(zone, token)
    with pytest.raises(Refused, match="Zone 100 is called zone-2, and is in the federation"):
        await token_for(master, "zone-2")
    assert await join(zone, token, new_id=True) == EAST + 2
    await world.settle()

    await master("federation.expel", EAST + 2)
    await master("zone.delete", EAST + 2)
    with pytest.raises(Refused, match=r"given the name zone-1 to zone 101\. Invite zone 102 under"):
        await join(zone, await token_for(master))
    assert await rejoin(world, zone, master, "south") == EAST + 2


@scenario
async def test_a_member_of_another_federation_must_leave_and_is_a_new_zone_there(world):
    _, zone = await world.federate(2)
    stranger = world.add()
    await stranger("user.passwd", 0, "password-0")
    stranger.session = ONEADMIN
    token = await token_for(stranger)
    await stranger("zone.allocate", "NAME=first ENDPOINT=http://first:2633/RPC2")
    with pytest.raises(Refused, match="is in another federation"):
        await join(zone, token)
    with pytest.raises(Refused, match="cannot join itself"):
        await join(stranger, token)
    await zone("federation.leave")
    assert await join(zone, token) == EAST + 1
    await world.settle(stranger, zone)


@scenario
async def test_expulsions_and_the_block_of_ids_outlast_leaving_and_joining(world):
    master, zone, _ = await world.federate(3)
    await master("federation.expel", EAST + 1)
    await asyncio.sleep(15)
    await zone("federation.leave")
    before = zone.services.membership
    assert await add_user(zone, "alone") == before.block * promotion.BLOCK + 1 > promotion.BLOCK
    await rejoin(world, zone, master, keep=True)
    after = zone.services.membership
    assert (after.block, after.expelled[:1]) == (before.block, before.expelled)
    assert len(before.expelled) == 1


async def token_expires(_world, _master, _zone):
    await asyncio.sleep(31)


async def both_fail_over(world, _master, _zone):
    for each in world.zones:
        each.fail_over()


async def is_restored(_world, _master, zone):
    zone.restore(zone.earlier)


async def role_moves(world, master, _zone):
    successor = world.zones[1]
    await successor("federation.promote", False)
    await world.settle(master, successor)


async def role_is_taken(world, master, _zone):
    successor = world.zones[1]
    await world.settle(master, successor)
    await successor("federation.promote", True)
    await world.settle(master, successor)


@pytest.mark.parametrize("has_new_token", [False, True])
@pytest.mark.parametrize(
    ("event", "was_member"),
    [
        *((token_expires, False), (token_expires, True), (both_fail_over, True)),
        *((is_restored, False), (role_moves, False), (role_is_taken, True)),
    ],
)
@scenario
async def test_a_join_whose_answer_was_lost_is_repeated(world, event, was_member, has_new_token):
    master, successor = await world.federate(2)
    zone = world.add()
    if was_member:
        await zone.join(master)
        await world.settle()
        await zone("federation.leave")
    await add_user(zone, "own")
    zone.earlier = zone.backup()
    token = await token_for(master, "zone-2", seconds=30)
    world.loses = lambda question: isinstance(question, Application)
    with pytest.raises(Refused, match="the connection was lost"):
        await join(zone, token, keep=True)
    assert (len(master.status.members), zone.status.role) == (3, "standalone")
    world.loses = lambda _question: False
    await event(world, master, zone)
    if has_new_token:
        token = await token_for(master if master.status.role == "master" else successor, "zone-2")
    assert await join(zone, token, keep=True) == EAST + 1
    await world.settle()
    assert await join(zone, token) == EAST + 1
    assert (master.names()[2:], len(master.status.members)) == (["own"], 3)


@scenario
async def test_a_used_token_does_not_undo_an_expulsion(world):
    master, zone = world.add(), world.add()
    token = await token_for(master)
    await join(zone, token)
    await world.settle()
    await master("federation.expel", EAST)
    await asyncio.sleep(10)
    with pytest.raises(Refused, match="has used this token"):
        await join(zone, token)
    await zone("federation.leave")
    with pytest.raises(Refused, match="does not know this token"):
        await join(zone, token)


@scenario
async def test_an_inquiry_needs_the_key_the_token_and_the_password(world):
    master, zone = world.add(), world.add()
    token = Token.parse(await token_for(master))
    inquiry = (await zone.decide(admission.apply, token, "password-0")).inquiry
    asked = inquiry.application
    stranger = replace(asked, applicant=replace(asked.applicant, secret="wrong"))
    for wrong, said in (
        (replace(inquiry, proof="00"), "is not signed"),
        (replace(inquiry, application=stranger), "does not know this token"),
        (replace(inquiry, application=replace(asked, password="wrong")), "Give that one"),
    ):
        with pytest.raises(Failure, match=said):
            await master.decide(admission.inquire, wrong)
    before = master.shared_rows()
    assert not (await master.decide(admission.inquire, inquiry)).is_kin
    assert master.shared_rows() == before
    assert await join(zone, str(token)) == EAST


@scenario
async def test_contradicting_choices_are_refused(world):
    master, zone = world.add(), world.add()
    with pytest.raises(Refused, match="not both"):
        await join(zone, await token_for(master), keep=True, replace=True)
