"""A join lists the accounts that differ, and can keep them. No object changes its owner."""

import asyncio
import itertools

import pytest

from oned.model.access.acl import ObjectType
from oned.model.common import dependents
from oned.model.federation.messages import Adopt
from oned.model.tables.table import DECLARED
from oned.resources.federation import comparison, renumbering, settling, status
from tests.oned.federation.rejoining import (
    EAST,
    account,
    add_vm,
    errors,
    join,
    leave_as_release_0_4_did,
    owner_of,
    rejoin,
    token_for,
)
from tests.oned.federation.scenarios import MARKET, add_user, scenario
from tests.oned.federation.world import Refused

USER, GROUP, ALL, VMS, CREATE = 1 << 32, 2 << 32, 4 << 32, 0x10_0000_0000, "8"


async def add_team(zone, group, *users):
    gid = await zone("group.allocate", group)
    await zone("acl.addrule", f"{GROUP | gid:x}", f"{VMS | ALL:x}", CREATE)
    return gid, [await zone("user.allocate", it, f"word-of-{it}", "core", [gid]) for it in users]


async def diverged(world):
    """Both zones have given out user 3 and group 100, and each has a user eve."""
    master, zone = await world.federate(2)
    await add_user(zone, "alice")
    await leave_as_release_0_4_did(zone)
    assert await add_team(zone, "team", "bob", "eve") == (100, [3, 4])
    assert await master("group.allocate", "rivals") == 100
    assert await master("user.allocate", "eve", "masters-word", "core", [100]) == 3
    await zone("user.quota", 3, "VM=[VMS=7]")
    await zone("group.quota", 100, "VM=[VMS=9]")
    return master, zone


@scenario
async def test_a_join_lists_what_differs_and_changes_nothing(world):
    master, zone = await diverged(world)
    await add_user(zone, "carol")
    await zone("user.passwd", 2, "changed-word")
    await zone("vdc.allocate", "NAME=lab")
    await zone("market.allocate", MARKET)
    token = await token_for(master)
    before = [it.shared_rows() for it in world.zones]
    with pytest.raises(Refused) as refusal:
        await join(zone, token)
    text = str(refusal.value)
    for part in (
        "only this zone has:\n  user 5 (carol)\n",
        "  group 100 (team): the master has group 100 (rivals)\n",
        "  user 3 (bob): the master has user 3 (eve)\n",
        "  user 4 (eve): the master has user 3 (eve)\n",
        "  user 2 (alice): password\n",
        "  ACL rule '@100 VM/* CREATE #100'\n",
        "  VDC 100 (lab)\n  marketplace 100 (shop)\n",
        "--keep-accounts",
    ):
        assert part in text
    assert "Delete" not in text
    assert [it.shared_rows() for it in world.zones] == before


async def check_adopted(master, zone, vms):
    bob, eve = await account(master, "bob"), await account(master, "eve-zone-1")
    assert sorted(master.names()[2:]) == ["alice", "bob", "eve", "eve-zone-1"]
    assert [await owner_of(zone, it) for it in vms] == [
        *[f"{bob} bob 101 team"] * (len(vms) - 1),
        f"{eve} eve-zone-1 101 team",
    ]
    used = "concat(//VM/VMS, ' ', //VM/VMS_USED)"
    assert await zone.read(used, "user.info", int(bob)) == f"7 {len(vms) - 1}"
    assert await zone.read(used, "group.info", 101) == f"9 {len(vms)}"
    assert await zone.read(used, "user.info", 3) == await zone.read(used, "group.info", 100) == " "
    await zone("vm.info", vms[0], session="bob:word-of-bob")
    await master("user.info", -1, session="eve-zone-1:word-of-eve")
    for vm in vms:
        with pytest.raises(Refused, match="Not authorized"):
            await zone("vm.info", vm, session="eve:masters-word")
    assert errors(master) == errors(zone) == []


@scenario
async def test_objects_quotas_and_usage_follow_an_account_to_its_new_id(world):
    master, zone = await diverged(world)
    vms = [await add_vm(zone, it, f"word-of-{it}") for it in ("bob", "bob", "eve")]
    await zone(
        "vm.schedadd",
        vms[0],
        "SCHED_ACTION=[ACTION=release, TIME=1900000000]",
        session="bob:word-of-bob",
    )
    await zone("vm.lock", vms[1], 3, False, session="bob:word-of-bob")
    await zone("host.allocate", "node", "dummy", "dummy", -1)
    await zone("vm.deploy", vms[0], 0, False, -1, "")
    await rejoin(world, zone, master, keep=True)
    await check_adopted(master, zone, vms)
    bob = int(await account(master, "bob"))
    assert zone.rows("SELECT uid FROM scheduled_actions") == [(bob,)]
    assert zone.rows("SELECT uid, gid FROM vm_accounting") == [(bob, 101)]
    assert await zone.read("LOCK/OWNER", "vm.info", vms[1]) == str(bob)
    assert await zone.read("count(VM)", "vmpool.info", bob, -1, -1, -1) == "2"
    assert await zone.read("VM[ID=0]/UID", "vmpool.info", -2, -1, -1, -1) == str(bob)


@pytest.mark.parametrize("fault", ["failover", "lost answer", "restore"])
@scenario
async def test_settling_goes_on_after_a_fault_at_any_step(world, fault, monkeypatch):
    monkeypatch.setattr(renumbering, "ROWS_MAX", 2)
    monkeypatch.setattr(settling, "CANDIDATES_MAX", 1)
    master, zone = await diverged(world)
    vms = [await add_vm(zone, it, f"word-of-{it}") for it in ("bob", "bob", "bob", "eve")]
    await join(zone, await token_for(master), keep=True)
    turns, backups, stolen = itertools.count(), [], []

    def after_entry(applying, _change):
        if applying is not zone:
            return
        if zone.rows("SELECT 1 FROM user_pool WHERE oid = 3 AND name = 'eve'"):
            stolen.extend(zone.rows("SELECT oid FROM vm_pool WHERE uid = 3"))
        if fault == "failover" and zone.status.sequence < 0:
            asyncio.get_running_loop().call_soon(zone.fail_over)
        if fault == "restore" and zone.status.sequence < 0:
            backups.append(zone.backup())

    world.applied = after_entry
    if fault == "lost answer":
        world.loses = lambda request: isinstance(request, Adopt) and next(turns) % 2 == 0
    await world.settle()
    await check_adopted(master, zone, vms)
    for backup in backups[::2]:
        zone.restore(backup)
        await world.settle()
        await check_adopted(master, zone, vms)
    assert stolen == []


@scenario
async def test_a_zone_that_is_restored_to_before_its_return_finds_its_accounts_again(world):
    master, zone = await diverged(world)
    vms = [await add_vm(zone, it, f"word-of-{it}") for it in ("bob", "eve")]
    backup = zone.backup()
    await rejoin(world, zone, master, keep=True)
    zone.restore(backup)
    # These take the IDs that bob and eve have in the master, so they must move aside.
    assert [await add_user(zone, it) for it in ("x", "y")] == [5, 6]
    later = await add_vm(zone, "x")
    await rejoin(world, zone, master, keep=True)
    assert (await owner_of(zone, later)).split()[:2] == [await account(master, "x"), "x"]
    await zone("vm.chown", later, 0, 0)
    for name in ("x", "y"):
        await zone("user.delete", int(await account(master, name)))
    await check_adopted(master, zone, vms)


@scenario
async def test_accounts_made_after_leaving_keep_their_ids(world):
    master, *zones = await world.federate(3)
    alice = await add_user(master, "alice")
    await world.settle()
    for zone in zones:
        await zone("federation.leave")
    gid, (bob,) = await add_team(zones[0], "team", "bob")
    await zones[0]("user.addgroup", alice, gid)
    await zones[0]("user.update", bob, "SSH_PASSPHRASE=hidden", 1)
    await add_user(zones[1], "carol")
    await add_user(master, "dave")
    await rejoin(world, zones[0], master, keep=True)
    assert await master.read("concat(NAME, GID)", "user.info", bob) == f"bob{gid}"
    assert await master.read("//SSH_PASSPHRASE", "user.info", bob, True) == "hidden"
    assert await master.read("sum(USERS/ID)", "group.info", gid) == str(alice + bob)
    await rejoin(world, zones[1], master, "zone-2", keep=True)
    await master("user.info", -1, session="carol:a-secret")


@scenario
async def test_adoption_brings_no_right_and_revives_nothing(world):
    master, zone = await world.federate(2)
    alice, bob, carol = [await add_user(zone, it) for it in ("alice", "bob", "carol")]
    await zone("user.login", "bob", "bobs-token", 3600, -1, session="bob:a-secret")
    vm = await add_vm(zone, "alice")
    await zone("federation.leave")
    await master("user.delete", alice)
    await master("user.passwd", bob, "another-word")
    await zone("user.enable", carol, False)
    await zone("user.addgroup", bob, 0)
    boss = await zone("user.allocate", "boss", "a-secret", "core", [0])
    await zone("user.login", "boss", "boss-token", 3600, -1, session="boss:a-secret")
    await zone("user.allocate", "service", "a-secret", "server_cipher")
    gid, (head,) = await add_team(zone, "team", "head")
    await zone("group.addadmin", gid, head)
    rules = await master("acl.info")
    await rejoin(world, zone, master, keep=True)
    assert await master("acl.info") == rules
    assert await master.read("sum(USERS/ID)", "group.info", 0) == "1"
    assert await master.read("count(ADMINS/ID)", "group.info", gid) == "0"
    assert await master.read("concat(GID, count(LOGIN_TOKEN))", "user.info", boss) == "10"
    assert (await owner_of(zone, vm)).split()[:2] == [await account(master, "alice"), "alice"]
    assert await account(master, "service", "ENABLED") == "0"
    for each, session in itertools.product(
        world.zones, ("alice:a-secret", "bob:a-secret", "bob:bobs-token", "carol:a-secret")
    ):
        with pytest.raises(Refused, match="couldn't be authenticated"):
            await each("user.info", -1, session=session)


@scenario
async def test_what_a_zone_has_revoked_while_alone_does_not_return_unnoticed(world):
    master, zone = await world.federate(2)
    await add_user(zone, "alice")
    bob = await add_user(zone, "bob")
    for token in ("revoked-word", "kept-word"):
        await zone("user.login", "alice", token, 3600, -1, session="alice:a-secret")
    await zone("federation.leave")
    await zone("user.login", "alice", "revoked-word", 0, -1, session="alice:a-secret")
    await zone("user.delete", bob)
    await add_user(master, "carol")
    token = await token_for(master)
    with pytest.raises(Refused, match=r"were deleted here.*\n  user 3 \(bob\)\nTo go on"):
        await join(zone, token)
    await join(zone, token, keep=True)
    await world.settle()
    await asyncio.sleep(5)
    for each in world.zones:
        await each("user.info", -1, session="alice:kept-word")
        with pytest.raises(Refused, match="couldn't be authenticated"):
            await each("user.info", -1, session="alice:revoked-word")
    assert zone.status.denials == 0


@scenario
async def test_replacing_leaves_objects_without_an_owner(world):
    master, zone = await diverged(world)
    vm = await add_vm(zone, "bob", "word-of-bob")
    await join(zone, await token_for(master), replace=True)
    await world.settle()
    assert zone.names()[2:] == ["alice", "eve"]
    (orphan,) = status.orphans(zone.database)
    assert orphan.oid == vm
    assert await add_user(master, "later") > orphan.uid > 3
    assert await master("group.allocate", "later") > orphan.gid > 100
    assert await zone.read("//VM/VMS", "user.info", 3) == ""


@scenario
async def test_namesakes_with_one_id_are_two_accounts_and_an_ldap_user_is_one(world):
    master, zone = await world.federate(2)
    await leave_as_release_0_4_did(zone)
    await zone("user.allocate", "bob", "here-word", "core")
    await master("user.allocate", "bob", "there-word", "core")
    for each, names in ((zone, "pq"), (master, "qp")):
        for name in names:
            await each("user.allocate", name, "", "ldap")
    vms = [await add_vm(zone, "bob", "here-word"), await add_vm(zone, "oneadmin", "password-0")]
    await zone("vm.chown", vms[1], 3, 1)
    await rejoin(world, zone, master, keep=True)
    assert master.names()[2:] == ["bob", "q", "p", "bob-zone-1"]
    assert [(await owner_of(zone, it)).split()[1] for it in vms] == ["bob-zone-1", "p"]
    assert (await owner_of(zone, vms[1])).startswith("4 ")


@scenario
async def test_a_zone_that_was_never_a_member_keeps_its_accounts_too(world, monkeypatch):
    master, zone = world.add(), world.add()
    await add_team(master, "team", "alice")
    await add_team(zone, "team", "gone", "bob")
    vms = [await add_vm(zone, it, f"word-of-{it}") for it in ("gone", "bob")]
    monkeypatch.setitem(dependents.DECLARED, ObjectType.USER, [])  # as in earlier releases
    await zone("user.delete", 2)
    await zone("zone.update", 0, "NOTE=mine", 1)
    assert await join(zone, await token_for(master), keep=True) == EAST
    await world.settle()
    assert await owner_of(zone, vms[1]) == "3 bob 101 team-zone-1"
    assert [it.oid for it in status.orphans(zone.database)] == vms[:1]
    assert await master.read("//NOTE", "zone.info", EAST) == "mine"


@scenario
async def test_lists_and_plans_are_bounded(world, monkeypatch):
    monkeypatch.setattr(comparison, "LISTED_MAX", 2)
    monkeypatch.setattr(comparison, "ACCOUNTS_MAX", 2)
    master, zone = world.add(), world.add()
    for name in "abc":
        await add_user(zone, name)
    token = await token_for(master)
    with pytest.raises(Refused, match=r"user 3 \(b\)\n  and 1 more\n"):
        await join(zone, token)
    with pytest.raises(Refused, match="with 2 users and groups of its own, and this one has 3"):
        await join(zone, token, keep=True)
    assert len(master.status.members) == 1


def test_every_column_that_names_an_account_is_renumbered():
    named = {
        f"{table.name}.{column}"
        for table in DECLARED.values()
        for column in table.columns
        if not table.shared
        and any(word in column for word in ("uid", "gid", "user", "group", "owner"))
        and not any(column in each for each in renumbering.COLUMNS.values())
    }
    assert named == {
        "quota_usage.owner_id",  # of users and of groups, which ``renumbering`` tells apart
        "audit_records.group_id",  # Records are never rewritten: see ``hide_from_tenants``.
        "vm_uuids.uuid",
        *(f"{it}.group_id" for it in ("firewall_generations", "secgroup_vms", "vmgroup_members")),
    }
