"""A restored master rewinds no other zone, readmits nobody, and reuses no owner's ID."""

import asyncio

import pytest
from lxml import etree

from oned.model.federation import log
from oned.resources.federation import promotion, recovery, roles, serving, status
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused, simulated

VM = "NAME=private CPU=1 MEMORY=64"


async def waiting(zone):
    await asyncio.sleep(15)
    assert zone.status.is_recovering
    return await zone.read("WAITING", "federation.status")


async def differences(zone, *columns):
    found = etree.fromstring(await zone("federation.differences")).findall("DIFFERENCE")
    return [tuple(each.findtext(column) for column in columns) for each in found]


async def resume(zone, *, roll_back=False):
    mark = str(await zone.read("MARK", "federation.differences"))
    await zone("federation.resume", roll_back, mark)
    await asyncio.sleep(1)


def members(zone):
    return sorted(each.zone_id for each in zone.status.members)


@pytest.fixture
def small_steps(monkeypatch):
    monkeypatch.setattr(log, "RECORDS_MAX", 3)
    monkeypatch.setattr(serving, "PAGE_ROWS", 8)
    monkeypatch.setattr(recovery, "ROWS_EACH", 2)


@scenario
async def test_rows_that_two_slaves_have_are_taken_without_asking(world, small_steps):
    master, slave, other = await world.federate(3)
    leaver, gone = await add_user(master, "alice"), await add_user(master, "gone")
    backup = master.backup()
    await master("user.enable", leaver, False)
    await master("user.delete", gone)
    await add_user(master, "gone")
    await master("market.allocate", MARKET)
    await world.settle()
    before = slave.rows("SELECT * FROM user_pool")
    master.restore(backup, on_empty_disk=True)
    assert await add_user(master, "carol") == 16 * promotion.BLOCK + 1
    await world.settle()
    assert master.rows("SELECT * FROM user_pool")[:-1] == before
    assert (master.status.epoch, slave.status.lost_writes, other.status.lost_writes) == (2, 0, 0)
    assert await master.read("//SECRET_ACCESS_KEY", "market.info", 100, True) == "hidden"


@scenario
async def test_one_slave_is_believed_only_where_it_takes_rights_away(world):
    master, slave = await world.federate(2)
    alice = await add_user(master, "alice")
    backup = master.backup()
    await slave("user.enable", alice, False)
    master.restore(backup)
    await world.settle()
    assert await master.read("ENABLED", "user.info", alice) == "0"
    backup = master.backup()
    await slave("user.enable", alice, True)
    await slave("user.passwd", alice, "changed-word")
    await add_user(slave, "bob")
    master.restore(backup)
    assert "only zone 100 has changes that grant rights" in await waiting(master)
    assert await differences(master, "OBJECT", "TAKEN", "ROLLED_BACK", "ALONE") == [
        ("user 1600001 in group 1", "created", "deleted", "1"),
        ("user 2 (alice)", "enabled, another password", "disabled, another password", "1"),
        ("user 1600001 (bob)", "created", "deleted", "1"),
    ]
    assert await master.read("NEW_ACCOUNTS", "federation.differences") == "1"
    for zone in (master, slave):
        with pytest.raises(Refused, match="the master, zone 0, was restored"):
            await add_user(zone, "early")
    with pytest.raises(Refused, match="not those that were shown"):
        await master("federation.resume", False, "stale")
    await resume(master)
    await world.settle()
    assert (master.names()[2:], slave.status.lost_writes) == (["alice", "bob"], 0)
    with pytest.raises(Refused, match="not a master that waits"):
        await master("federation.differences")


@scenario
async def test_a_silent_slave_is_waited_for_and_local_work_goes_on(world):
    master, slave, other = await world.federate(3)
    host = await master("host.allocate", "node", "dummy", "dummy", -1)
    await master("vdc.addhost", 0, 0, host)
    backup = master.backup()
    await add_user(master, "alice")
    await world.settle()
    world.isolate(other)
    master.restore(backup)
    assert "zone 101 may have newer accounts (no route)" in await waiting(master)
    await master("host.delete", host)
    await world.settle()
    assert (slave.names()[2:], await slave.read("count(//HOST)", "vdc.info", 0)) == (["alice"], "0")


@scenario
async def test_a_held_master_rolls_accounts_back_but_keeps_the_members(world):
    master, slave, outcast = await world.federate(3)
    backup = master.backup()
    await add_user(slave, "alice")
    await slave("vm.allocate", VM, True, session=ALICE)
    await master.decide(roles.expel, 101)
    await (newcomer := world.add()).join(master)
    await world.settle(master, slave, newcomer)
    master.restore(backup, on_empty_disk=True, hold=True)
    assert (await waiting(master)).endswith("run 'onezone federation resume --roll-back'")
    shown = dict(await differences(master, "OBJECT", "ROLLED_BACK"))
    assert (shown["user 2 (alice)"], shown["zone 102 (zone-3)"]) == ("deleted", "kept")
    await resume(master, roll_back=True)
    await world.settle(master, slave, newcomer)
    assert (slave.names()[2:], members(master)) == ([], [0, 100, 102])
    lost = status.lost_writes(slave.database)
    assert "user_pool 2 (alice)" in lost[0].objects
    assert not any(it.objects.startswith("federation_members 101") for it in lost)
    assert [it.uid for it in status.orphans(slave.database)] == [2]
    await add_user(newcomer, "bob")
    assert "bob" not in outcast.names()


@pytest.mark.parametrize("witness", ["slave", "former database"])
@scenario
async def test_an_expulsion_survives_a_restore(world, witness):
    master, slave, outcast = await world.federate(3)
    await master.invite("spare", "unused")
    backup = master.backup()
    if witness != "slave":
        world.isolate(slave)
    await master.decide(roles.expel, 101)
    await asyncio.sleep(1)
    await outcast.decide(promotion.promote, force=True)
    await add_user(outcast, "intruder")
    master.restore(backup, on_empty_disk=witness == "slave")
    await world.settle(master, slave)
    assert (slave.status.master_id, members(slave), slave.names()[2:]) == (0, [0, 100], [])
    assert master.rows("SELECT * FROM federation_invitations") == []


@scenario
async def test_an_expulsion_survives_a_forced_promotion(world):
    master, slave, _ = await world.federate(3)
    world.isolate(slave)
    await master.decide(roles.expel, 101)
    await slave.decide(promotion.promote, force=True)
    await world.settle(master, slave)
    await asyncio.sleep(6)
    assert (master.status.master_id, members(slave)) == (100, [0, 100])
    assert master.rows("SELECT certificate FROM federation_members WHERE zone_id = 101") == [("",)]


@scenario
async def test_a_slave_returns_from_an_expelled_zone_that_made_itself_master(world):
    master, slave, outcast = await world.federate(3)
    world.isolate(master)
    await master.decide(roles.expel, 101)
    await outcast.decide(promotion.promote, force=True)
    await add_user(outcast, "intruder")
    await asyncio.sleep(10)
    assert "intruder" in slave.names()
    await world.settle(master, slave)
    assert (slave.status.master_id, slave.names()[2:]) == (0, [])
    world.cut.add(frozenset((slave, outcast)))
    await asyncio.sleep(15)
    assert (await outcast.read("REFUSED_BY", "federation.status")).startswith("0")


@scenario
async def test_a_master_that_was_a_slave_in_its_backup_rewinds_nobody(world):
    first, master, other = await world.federate(3)
    backup = master.backup()
    await master.decide(promotion.promote)
    await world.settle()
    await add_user(master, "alice")
    await world.settle()
    master.restore(backup, on_empty_disk=True)
    await world.settle()
    assert (first.status.master_id, first.names()[2:], other.status.lost_writes) == (
        100,
        ["alice"],
        0,
    )


@scenario
async def test_a_zone_that_joined_after_the_backup_is_asked_too(world):
    master, slave = await world.federate(2)
    backup = master.backup()
    await (newcomer := world.add()).join(master)
    await world.settle()
    world.isolate(slave)
    await asyncio.sleep(5)  # Its waiting pull ends.
    await add_user(newcomer, "alice")
    master.restore(backup, on_empty_disk=True)
    world.cut.clear()
    for source in (100, 101):
        assert f"only zone {source} has" in await waiting(master)
        await resume(master)
    await world.settle()
    assert (slave.names()[2:], members(master)) == (["alice"], [0, 100, 101])


async def lose_a_tenant(world):
    """Return zones whose master has begun the block of alice's ID again, and alice's VM."""
    master, slave = await world.federate(2)
    backup = master.backup()
    master.restore(backup, on_empty_disk=True)
    await add_user(master, "alice")
    await world.settle()
    vm = await slave("vm.allocate", VM, True, session=ALICE)
    world.isolate(slave)
    master.restore(backup, on_empty_disk=True)
    await waiting(master)
    await resume(master)
    return master, slave, vm


@scenario
async def test_a_copy_waits_while_an_owner_would_be_replaced(world):
    master, slave, vm = await lose_a_tenant(world)
    await slave("user.quota", 1600001, "VM=[VMS=7]")
    assert await add_user(master, "bob") == 1600001
    world.cut.clear()
    await asyncio.sleep(15)
    assert "of user 1600001 (alice)" in await slave.read("ERROR", "federation.status")
    await slave("vm.chown", vm, 0, 0)
    await world.settle()
    assert slave.names()[2:] == ["bob"]
    assert await slave.read("VM_QUOTA/VM/VMS", "user.info", 1600001) == ""


@scenario
async def test_the_master_skips_the_ids_that_a_returning_slave_has_seen(world):
    former, master = await world.federate(2)
    world.isolate(master)
    for _ in range(2):
        former.restore(former.backup())
        await waiting(former)
        await resume(former)
    assert await add_user(former, "alice") == 32 * promotion.BLOCK + 1
    await former("vm.allocate", VM, True, session=ALICE)
    await master.decide(promotion.promote, force=True)
    assert await add_user(master, "bob") == 17 * promotion.BLOCK + 1
    await world.settle()
    assert await add_user(former, "carol") == 49 * promotion.BLOCK + 1


@pytest.mark.parametrize("successor", [1, 2], ids=["itself", "a newcomer"])
@scenario
async def test_a_restored_slave_learns_of_the_master_from_its_former_database(world, successor):
    first, zone = await world.federate(2)
    backup = zone.backup()
    newcomer = world.add()
    await newcomer.join(first)
    await world.settle()
    await world.zones[successor].decide(promotion.promote)
    await world.settle()
    await first.decide(roles.leave)
    await asyncio.sleep(15)
    zone.restore(backup)
    await asyncio.sleep(15)
    await add_user(newcomer, "alice")
    await world.settle(zone, newcomer)
    assert zone.names()[2:] == ["alice"]


@scenario
async def test_a_waiting_master_can_expel_the_zone_that_it_doubts(world):
    master, slave = await world.federate(2)
    backup = master.backup()
    await add_user(slave, "intruder")
    master.restore(backup)
    await waiting(master)
    await master("federation.expel", 100)
    await add_user(master, "alice")
    assert (master.names()[2:], members(master)) == (["alice"], [0])


async def recover_with_a_failover(world, step):
    master, slave, _ = await world.federate(3)
    backup = master.backup()
    for name in ("alice", "bob"):
        await add_user(master, name)
    await world.settle()
    master.restore(backup, on_empty_disk=True)
    due = next(world.steps) + step
    world.at_step = lambda number: number == due and [zone.fail_over() for zone in world.zones]
    await world.settle()
    assert (master.names()[2:], slave.status.lost_writes) == (["alice", "bob"], 0)
    assert master.status.epoch == 2


def test_the_leaders_may_die_at_any_step_of_a_recovery(tmp_path, small_steps):
    for step in range(1, 60, 4):
        simulated(recover_with_a_failover, tmp_path, step, seed=step)
