"""Zones share their accounts, survive partitions, and move the master's role."""

import asyncio
import itertools
from contextlib import suppress

import pytest
from msgspec.structs import replace

from oned import fsck
from oned.api.ldap_logins import DirectoryLogins
from oned.federation import forwarding
from oned.model.accounts import services
from oned.model.calls.failures import Failure
from oned.model.federation import log
from oned.model.federation.log import Record, SharedRow
from oned.model.federation.messages import Batch, Failed, Forward, Pull
from oned.model.tables import repairs
from oned.resources.accounts.directory_users import Entry
from oned.resources.federation import copying, joining, promotion, roles, serving, status, welcoming
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused

FIRST_USERS = ["oneadmin", "serveradmin"]
USER_1, HOST, USE, ZONE = 0x1_0000_0001, 0x21_0000_0000, "1", 0x1_0000_0000


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr(serving, "PAGE_ROWS", 4)
    monkeypatch.setattr(copying, "SURPLUS_MAX", 2)
    monkeypatch.setattr(log, "RECORDS_MAX", 8)


@scenario
async def test_a_user_made_through_a_slave_logs_in_everywhere(world):
    master, slave, other = await world.federate(3)
    oid = await add_user(slave, "alice")
    assert slave.names() == master.names() == [*FIRST_USERS, "alice"]
    token = await slave("user.login", "alice", "", 3600, session=ALICE)
    assert await slave("user.info", -1, session=f"alice:{token}")
    await world.settle()
    assert f"<ID>{oid}</ID>" in await other("user.info", -1, session=f"alice:{token}")
    with pytest.raises(Refused, match=r"User \[2\] : Not authorized to perform CREATE USER"):
        await slave("user.allocate", "bob", "a-secret", "core", session=ALICE)
    with pytest.raises(Refused, match="NAME is already taken by USER 2"):
        await add_user(other, "alice")
    assert services.password(slave.database) == "service-0"
    assert await slave.read("FEDLOG_INDEX", "zone.raftstatus") == str(master.status.sequence)
    assert [fsck.check(zone.database) for zone in world.zones] == [[], [], []]


@scenario
async def test_a_zones_servers_state_and_quotas_stay_local(world):
    master, slave = await world.federate(2)
    await add_user(master, "alice")
    await world.settle()
    world.isolate(slave)
    await slave("zone.addserver", 100, "SERVER=[NAME=b, ENDPOINT=http://b:2633/RPC2]")
    await slave("user.quota", 2, "VM=[VMS=3]")
    await world.settle()
    await slave("zone.rename", 100, "north")
    await slave("zone.enable", 100, False)
    with pytest.raises(Refused, match="zone disabled"):
        await add_user(slave, "bob")
    await master("zone.update", 100, "NOTE=x", 1)
    await world.settle()
    facts = "concat(NAME, ' ', STATE, ' ', count(//SERVER), ' ', //NOTE)"
    assert await slave.read(facts, "zone.info", 100) == "north 1 2 x"
    assert await master.read(facts, "zone.info", 100) == "north 0 0 x"
    assert await slave.read(facts, "zone.info", 0) == "OpenNebula 0 0 "
    limits = [await zone.read("VM_QUOTA/VM/VMS", "user.info", 2) for zone in (master, slave)]
    assert limits == ["", "3"]
    with pytest.raises(Refused, match="Zone 100 is in the federation: expel it first"):
        await master("zone.delete", 100)


@scenario
async def test_a_partition_costs_only_shared_writes(world):
    master, slave = await world.federate(2)
    await add_user(slave, "alice")
    world.isolate(slave)
    await asyncio.sleep(10)
    slave.fail_over()
    # A new leader first allows for an election in the master zone, too.
    for seconds in (forwarding.ELECTION_SECONDS + 0.2, 0.2):
        started = world.sources.now()
        with pytest.raises(Refused, match=r"Nothing was changed: .* zone 0, .*available: no route"):
            await add_user(slave, "bob")
        assert world.sources.now() - started < seconds
    assert await slave("vm.allocate", "CPU=1 MEMORY=1", True, session=ALICE) == 0
    assert slave.rows("SELECT user_oid FROM user_quotas") == [(2,)]
    await master("user.delete", 2)
    await world.settle()
    assert slave.names() == FIRST_USERS
    assert status.orphans(slave.database) == [("virtual machine", 0, 2, 1)]
    assert slave.rows("SELECT user_oid FROM user_quotas") == []
    assert await add_user(slave, "bob") == 3


@scenario
async def test_a_slave_refuses_to_delete_the_owner_of_its_objects(world):
    master, slave = await world.federate(2)
    await add_user(slave, "alice")
    document = await slave("document.allocate", "NAME=notes", 7, session=ALICE)
    with pytest.raises(Refused, match="still owns 1 document"):
        await slave("user.delete", 2)
    await slave("document.delete", document)
    await slave("user.delete", 2)
    assert master.names() == FIRST_USERS


@scenario
async def test_a_write_without_an_answer_is_not_repeated(world):
    master, slave = await world.federate(2)
    await master("hook.allocate", "NAME=h TYPE=api CALL=one.user.allocate COMMAND=a")
    await slave("hook.allocate", "NAME=h TYPE=api CALL=one.user.allocate COMMAND=a")
    world.loses = lambda request: isinstance(request, Forward)
    with pytest.raises(Refused, match="Outcome unknown: the master zone did not answer"):
        await add_user(slave, "alice")
    await world.settle()
    assert slave.names() == [*FIRST_USERS, "alice"]
    assert [zone.rows("SELECT count(*) FROM hook_queue") for zone in world.zones] == [[(1,)]] * 2


@scenario
async def test_the_id_of_a_local_object_means_nothing_in_another_zone(world):
    master, slave = await world.federate(2)
    for zone in (master, slave):
        await zone("host.allocate", "kvm", "dummy", "dummy", -1)
        await zone("acl.addrule", f"{USER_1:x}", f"{HOST:x}", USE)
    vdc = await slave("vdc.allocate", "NAME=v")
    await slave("vdc.addgroup", vdc, 1)
    for zone_id, host in ((0, 0), (100, 0), (100, 7)):
        await slave("vdc.addhost", vdc, zone_id, host)

    async def named():
        await world.settle()
        zones = slave.rows("SELECT zone FROM acl WHERE resource = ? ORDER BY zone", HOST)
        return [zone - ZONE for (zone,) in zones], await slave.read("HOSTS", "vdc.info", vdc)

    assert await named() == ([0, 0, 100, 100], "0010001007")
    await master("host.delete", 0)
    assert await named() == ([100, 100], "10001007")
    world.isolate(slave)
    await slave("host.delete", 0)
    slave.fail_over()
    assert slave.status.cleanups == 1
    assert await named() == ([], "1007")


@scenario
async def test_each_zone_keeps_shared_secrets_under_its_own_key(world):
    master, slave = world.add(), world.add()
    market = await master("market.allocate", MARKET)
    await slave.join(master)
    await world.settle()
    await slave("user.update", 0, "SSH_PRIVATE_KEY=mine", 1)
    shown = [await zone.read("//SSH_PRIVATE_KEY", "user.info", 0) for zone in (master, slave)]
    assert len({*shown, "mine"}) == 3
    await slave("user.update", 0, f'SSH_PRIVATE_KEY="{shown[1]}" NOTE=x', 0)
    for zone in (master, slave):
        assert await zone.read("//SSH_PRIVATE_KEY", "user.info", 0, True) == "mine"
        assert await zone.read("//SECRET_ACCESS_KEY", "market.info", market) == "hidden"
        assert not any(it in zone.backup() for it in (b"[mine]", b"[hidden]"))
    assert shown[0].encode() not in slave.backup()


@scenario
async def test_ldap_users_log_in_without_the_master_unless_they_lost_a_group(world):
    master, slave = world.add(), world.add(default_auth="ldap")
    await slave.join(master)
    for name in ("dev", "ops"):
        await master("group.update", await master("group.allocate", name), f"GROUP_DN={name}", 1)
    await world.settle()

    async def log_in(name, *groups):
        async def look_up(*_):
            return Entry(f"cn={name}", frozenset(groups), None, "GROUP_DN", None)

        logins = DirectoryLogins(slave.services, slave.changes, slave.dispatcher.leader)
        logins._look_up = look_up  # the directory
        await logins.prepare(session := f"{name}:{'-'.join(groups)}", "")
        return slave.services.caller(session, "").groups

    assert await log_in("carol", "dev") == {100}
    assert master.names() == [*FIRST_USERS, "carol"]
    world.isolate(slave)
    assert await log_in("carol", "dev", "ops") == {100}
    for name, group in (("carol", "ops"), ("dave", "dev")):
        with pytest.raises(Failure, match="needs the master"):
            await log_in(name, group)


@scenario
async def test_a_join_is_refused_by_name_and_can_be_repeated(world):
    master, zone = world.add(), world.add()
    await zone("host.allocate", "kvm", "dummy", "dummy", -1)

    await master.invite("north", "old", seconds=5)
    await master.invite("south")
    await asyncio.sleep(6)
    for secret, text in (("wrong", "does not know this token"), ("old", "has expired")):
        with pytest.raises(Failure, match=text):
            await master.decide(welcoming.admit, zone.applicant(secret))
    with pytest.raises(Failure, match="and the new zone knows 0"):
        await master.decide(welcoming.admit, replace(zone.applicant("secret"), level=0))
    admissions = [await master.decide(welcoming.admit, zone.applicant("secret")) for _ in range(2)]
    assert [(it.zone_id, it.name) for it in admissions] == [(100, "south")] * 2
    with pytest.raises(Failure, match="does not know this token"):
        await master.decide(welcoming.admit, replace(zone.applicant("secret"), certificate="other"))
    for admission in admissions:
        await zone.decide(joining.join, admission, zone.credentials)
    await world.settle()
    assert (zone.services.zone_id, zone.names("host_pool")) == (100, ["kvm"])
    with pytest.raises(Refused, match="couldn't be authenticated"):
        await zone("system.version", session="oneadmin:password-1")


@scenario
async def test_a_registered_zone_keeps_its_id_and_its_rules_apply(world):
    settings = world.add().config.federation
    master, slave = world.add(federation=type(settings)(mode="MASTER")), world.add()
    for name in ("other", "zone-2"):
        await master("zone.allocate", f"NAME={name} ENDPOINT=http://{name}:2633/RPC2")
    await add_user(master, "alice")
    await master("vdc.addcluster", 0, 101, -10)
    await slave("host.allocate", "kvm", "dummy", "dummy", -1)
    await slave.join(master)
    await world.settle(master, slave)
    assert slave.services.zone_id == 101
    assert await slave("vm.allocate", "CPU=1 MEMORY=1", True, session="alice:a-secret") == 0
    rules = slave.services.rules._by_user[0x2_0000_0001]
    assert {rule.zone for rule in rules} == {ZONE + 101, 0x4_0000_0000}


@scenario
async def test_a_snapshot_is_complete_although_names_move_meanwhile(world, small_batches):
    master, slave = await world.federate(2)
    vdcs = [await master("vdc.allocate", f"NAME=v{number}") for number in range(12)]
    users = [await add_user(master, f"u{number}") for number in range(9)]
    await world.settle()
    world.isolate(slave)

    async def rotate():
        names = master.names("vdc_pool")[1:]
        await master("vdc.rename", vdcs[-1], "spare")
        for oid, name in zip(vdcs[-2::-1], names[:0:-1], strict=True):
            await master("vdc.rename", oid, name)
        await master("vdc.rename", vdcs[-1], names[0])

    await rotate()
    for oid in users[1:]:
        await master("user.delete", oid)
    await add_user(master, "u8")
    await master("zone.rename", 100, "north")
    await master("zone.rename", 0, "zone-1")
    world.cut.clear()
    while not slave.status.is_copying:
        await asyncio.sleep(0.01)
    while slave.status.is_copying:
        await rotate()
        await asyncio.sleep(0.1)
    await world.settle()
    assert slave.names() == [*FIRST_USERS, "u0", "u8"]
    assert await slave.read("concat(NAME, count(//SERVER))", "zone.info", 100) == "north1"
    assert (slave.status.lost_writes, master.rows("SELECT count(*) FROM federation_log")) == (
        0,
        [(8,)],
    )


@scenario
async def test_a_slave_takes_only_shared_rows_and_writes_none_itself(world):
    master, slave = await world.federate(2)
    asked = slave.changes.read(copying.next_pull)
    for row, text in (
        (SharedRow("vm_pool", (0,), None), "a row of vm_pool that is not shared"),
        (SharedRow("system_attributes", ("ONED_LEVEL",), None), "not shared"),
        (SharedRow("pool_control", ("vm_pool",), ("vm_pool", 1)), "not shared"),
        (SharedRow("acl", (9,), (9, 1, 1, "1", 1)), "does not fit acl"),
        (SharedRow("acl", (9,), (8, 1, 1, 1, 1)), "under another key"),
    ):
        record = Record(sequence=asked.cursor.sequence + 1, epoch=1, hash="", rows=(row,))
        with pytest.raises(Failure, match=text):
            await slave.decide(
                copying.store, asked, Batch(epoch=asked.epoch, head=9, records=(record,))
            )
    ((body,),) = slave.rows("SELECT body FROM group_pool WHERE oid = 1")
    edit = ("group", 1, repairs.digest([body]), body.replace("cloud", "other"))
    with pytest.raises(Refused, match="group_pool is shared by the federation, and only its"):
        await slave("zone.setbody", *edit)
    caller = master.services.caller(master.session, "")
    local = Forward(epoch=asked.epoch, method="one.host.delete", arguments=(0,), caller=caller)
    assert (await master.federation.handle(100, local)).text.endswith("caller's own zone")
    newer = replace(asked.epoch, number=2, level=99)
    reply = await master.federation.handle(100, Pull(epoch=newer, cursor=None))
    assert reply.text == "the federation has level 99: upgrade zone 0"


@scenario
async def test_a_planned_promotion_loses_nothing_under_load(world):
    master, slave, other = await world.federate(3)
    made, numbers = {}, itertools.count()

    async def write(zone):
        while True:
            with suppress(Refused):
                name = f"u{next(numbers)}"
                made[name] = await add_user(zone, name)

    writers = [world.spawn(write(zone)) for zone in (master, master, slave, other)]
    await asyncio.sleep(0.1)
    await slave.decide(promotion.promote)
    await asyncio.sleep(0.5)
    assert [zone.status.master_id for zone in world.zones] == [100] * 3
    for writer in writers:
        writer.cancel()
    await world.settle()
    users = dict(other.rows("SELECT name, oid FROM user_pool ORDER BY oid"))
    assert made.items() <= users.items()
    assert list(users.values()) == list(range(len(users)))
    assert [(zone.status.epoch, zone.status.lost_writes) for zone in world.zones] == [(2, 0)] * 3


@scenario
async def test_a_planned_promotion_needs_the_master(world):
    master, slave = await world.federate(2)
    world.isolate(master)
    await slave.decide(promotion.promote)
    await asyncio.sleep(promotion.HANDOVER_SECONDS + 5)
    assert slave.status.promotion_error == "no handover in 60 s: no route"
    await world.settle()
    assert slave.status.master_id == 0


@scenario
async def test_after_a_forced_promotion_the_old_master_reports_its_writes(world):
    master, slave, other = await world.federate(3)
    await add_user(slave, "alice")
    world.isolate(master)
    assert await add_user(master, "lost") == 3
    await slave.decide(promotion.promote, force=True)
    assert await add_user(slave, "bob") == 17 * promotion.BLOCK + 1
    await asyncio.sleep(1)  # The third zone hears of it before the old master returns.
    await world.settle()
    assert [zone.status.master_id for zone in world.zones] == [100] * 3
    assert master.names() == [*FIRST_USERS, "alice", "bob"]
    (lost,) = status.lost_writes(master.database)
    assert (lost.epoch, lost.uid, lost.method) == (1, 0, "one.user.allocate")
    assert lost.objects == "user_pool 3 (lost), object_references GROUP/USERS/1/3"
    assert (slave.status.lost_writes, other.status.lost_writes) == (0, 0)
    assert await master.decide(status.dismiss_lost_writes) == 1
    assert master.status.lost_writes == 0


@scenario
async def test_a_restored_slave_catches_up(world):
    _, slave = await world.federate(2)
    backup = slave.backup()
    await add_user(slave, "alice")
    slave.restore(backup)
    await world.settle()
    assert (slave.names()[2:], slave.status.epoch) == (["alice"], 1)


@scenario
async def test_a_restored_master_does_not_depose_its_successor(world):
    master, slave = await world.federate(2)
    backup = master.backup()
    await slave.decide(promotion.promote)
    await world.settle()
    await add_user(master, "alice")
    master.restore(backup)
    await world.settle()
    assert (master.status.master_id, master.names()[2:]) == (100, ["alice"])


@scenario
async def test_a_zone_leaves_with_a_copy_and_an_expelled_one_gets_nothing(world):
    master, slave, other = await world.federate(3)
    await add_user(slave, "alice")
    with pytest.raises(Failure, match="cannot leave zones 100, 101 behind"):
        await master.decide(roles.leave)
    await slave.decide(roles.leave)
    await master.decide(roles.expel, 101)
    await add_user(master, "bob")
    await asyncio.sleep(5)
    assert [each.zone_id for each in master.status.members] == [0]
    assert (slave.status.role, slave.status.zone_id) == ("standalone", 100)
    assert await add_user(slave, "carol") == 17 * promotion.BLOCK + 1
    assert "bob" not in other.names()
    reply = await master.federation.handle(101, other.changes.read(copying.next_pull))
    assert reply == replace(reply, text="zone 101 is not in a federation with zone 0")
    assert isinstance(reply, Failed)
    await master("zone.delete", 101)
    await master.decide(roles.leave)
    assert master.federation.report() is None


@scenario
async def test_a_third_zone_brings_two_together_that_have_both_moved(world):
    master, slave, _ = await world.federate(3)
    master.addresses, slave.addresses = ("north:2638",), ("south:2638",)
    await asyncio.sleep(30)
    assert await add_user(slave, "alice") == 2


@scenario
async def test_zones_follow_each_other_to_new_addresses(world):
    master, slave = await world.federate(2)
    for zone, address in ((master, "north:2638"), (slave, "south:2638")):
        zone.addresses = (address,)
        await asyncio.sleep(10)
        await world.settle()
    slave.fail_over()
    assert [each.addresses for each in slave.status.members] == ["north:2638", "south:2638"]
    assert await add_user(slave, "alice") == 2


@scenario
async def test_a_zone_with_half_a_snapshot_is_not_promoted(world, small_batches):
    master, slave = world.add(), world.add()
    await slave.join(master)
    while "OpenNebula" not in slave.names("zone_pool"):
        await world.step()
    world.isolate(slave)
    with pytest.raises(Failure, match="only a part of the master's snapshot"):
        await slave.decide(promotion.promote, force=True)
    await world.settle()


@scenario
async def test_a_caller_sees_its_write_however_slow_the_pull_is(world):
    _, slave = await world.federate(2)
    replies = itertools.count()
    world.loses = lambda request: isinstance(request, Pull) and next(replies) < 3
    await add_user(slave, "alice")
    assert slave.names()[2:] == ["alice"]
    world.loses = lambda request: isinstance(request, Pull)
    response = await slave.answer("user.allocate", "bob", "a-secret", "core")
    assert response.warnings[0].endswith("but this zone does not show it yet.")


@scenario
async def test_the_master_judges_a_forwarded_call_by_its_own_accounts(world):
    master, slave = await world.federate(2)
    await slave("user.allocate", "alice", "a-secret", "core", [1, 0])
    token = await slave("user.login", "alice", "", 60, 1, session=ALICE)
    with pytest.raises(Refused, match="Not authorized to perform CREATE GROUP"):
        await slave("group.allocate", "g", session=f"alice:{token}")
    caller, epoch = slave.services.caller(ALICE, ""), slave.services.membership.epoch
    request = Forward(epoch=epoch, method="one.group.allocate", arguments=("g",), caller=caller)
    await master("user.delgroup", 2, 0)
    assert "Not authorized" in (await master.federation.handle(100, request)).text
    await master("user.enable", 2, False)
    assert "couldn't be authenticated" in (await master.federation.handle(100, request)).text


@scenario
async def test_quotas_and_owners_work_per_zone_also_without_the_master(world):
    master, slave = await world.federate(2)
    alice, bob = [await add_user(slave, name) for name in ("alice", "bob")]
    world.isolate(slave)
    await slave("user.quota", alice, "VM=[VMS=1]")
    vm = ("vm.allocate", "CPU=1 MEMORY=1", True)
    for zone in (master, master, slave):
        await zone(*vm, session=ALICE)
    with pytest.raises(Refused, match="limit of 1 reached for VMS quota"):
        await slave(*vm, session=ALICE)
    await slave("vm.chown", 0, bob, -1)
    await slave(*vm, session=ALICE)
    with pytest.raises(Refused, match="Not authorized to perform USE VM"):
        await slave("vm.info", 0, session=ALICE)
    await master("user.delete", bob)
    await world.settle()
    await slave("vm.chown", 0, 0, 0)
    assert (status.orphans(slave.database), fsck.check(slave.database)) == ([], [])


@scenario
async def test_the_master_takes_its_role_back_from_a_successor_that_has_left(world):
    master, other, successor = await world.federate(3)
    await successor.decide(promotion.promote)
    world.loses = lambda _request: True
    while master.status.master_id != 101:
        await asyncio.sleep(0.001)
    world.isolate(master)
    world.loses = lambda _request: False
    await successor.decide(roles.leave)
    world.cut.clear()
    await asyncio.sleep(10)
    await world.settle(master, other)
    assert (other.status.master_id, [it.zone_id for it in other.status.members]) == (0, [0, 100])


@scenario
async def test_a_restored_zone_does_not_begin_a_block_of_ids_again(world):
    first, master, winner = await world.federate(3)
    await master.decide(promotion.promote)
    await world.settle()
    backup = first.backup()
    for zone in world.zones:
        world.isolate(zone)
    for zone in (first, winner):
        await zone.decide(promotion.promote, force=True)
    assert await add_user(first, "alice") == 16 * promotion.BLOCK + 1
    await world.settle()
    first.restore(backup)
    await world.settle()
    await first.decide(promotion.promote, force=True)
    assert await add_user(first, "bob") == 32 * promotion.BLOCK + 1
