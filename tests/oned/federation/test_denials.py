"""A zone that cannot change shared rows locks users out by itself, and the master follows once."""

import asyncio
from unittest.mock import patch

import pytest

from oned.model.accounts.denials import ACCOUNT, Denial
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.model.federation import log
from oned.model.federation.messages import Deny, Forward, Pull
from oned.model.tables.entry import Change
from oned.resources.accounts import revocations
from oned.resources.federation import denials, promotion, roles
from tests.oned.federation.rejoining import rejoin
from tests.oned.federation.scenarios import ALICE, add_token, add_user, log_in, scenario, works
from tests.oned.federation.world import Refused


async def cut_off(world, count=2):
    """Return zones with alice, of which the last is cut off, and the session of her token."""
    zones = await world.federate(count)
    await add_user(zones[0], "alice")
    token = await add_token(zones[0])
    await world.settle()
    world.isolate(zones[-1])
    return *zones, token


async def resume(master, *, roll_back):
    mark = await master.read("MARK", "federation.differences")
    await master("federation.resume", roll_back, str(mark))


async def where_it_works(world, session):
    return [zone.number for zone in world.zones if await works(zone, session)]


@scenario
async def test_a_cut_off_slave_locks_a_user_out(world):
    master, _, slave, token = await cut_off(world, 3)
    sessions = [ALICE, token, log_in(slave)]
    assert all([await works(slave, it) for it in sessions])
    assert (await slave.answer("user.enable", 2, False)).warnings == [revocations.ONLY_HERE]
    assert not any([await works(slave, it) for it in sessions])
    assert await slave.read("ENABLED", "user.info", 2) == "0"
    assert await slave.read("USER[ID=2]/ENABLED", "userpool.info") == "0"
    assert await slave.read("DENIALS", "federation.status") == "1"
    with pytest.raises(Refused, match="needs the master"):
        await slave("user.enable", 2, True)
    await master("user.passwd", 2, "a-secret")  # No change of the account voids the denial.
    slave.fail_over()
    await world.settle()
    assert await where_it_works(world, ALICE) == []
    await master("user.enable", 2, True)
    await world.settle()
    assert [await works(slave, it) for it in sessions] == [True, False, False]


@scenario
async def test_a_user_revokes_tokens_in_a_cut_off_slave(world):
    master, slave, token = await cut_off(world)
    later = await add_token(master)
    await slave("user.login", "alice", token.partition(":")[2], 0, session=ALICE)
    assert await where_it_works(world, token) == [0]
    assert await slave.read("LOGIN_TOKEN", "user.info", 2) == ""
    with pytest.raises(Refused, match="needs the master"):
        await slave("user.login", "alice", later.partition(":")[2], 0, session=ALICE)
    await world.settle()
    assert [await where_it_works(world, it) for it in (token, later)] == [[], [0, 1]]

    world.isolate(slave)
    unseen = await add_token(master)
    await slave("user.login", "alice", "", 0, session=ALICE)
    await world.settle()
    assert [await where_it_works(world, it) for it in (later, unseen, ALICE)] == [[], [], [0, 1]]


@scenario
async def test_a_denial_needs_the_usual_rights(world):
    _, slave, _ = await cut_off(world)
    for call in (("user.enable", 1, False), ("user.login", "oneadmin", "", 0)):
        with pytest.raises(Refused, match="Not authorized"):
            await slave(*call, session=ALICE)
    with pytest.raises(Refused, match="Cannot enable/disable oneadmin"):
        await slave("user.enable", 0, False)
    assert slave.status.denials == 0


@pytest.mark.parametrize("lost", [Forward, Deny])
@scenario
async def test_a_repeated_delivery_does_not_undo_a_later_enable(world, lost):
    master, slave, _ = await cut_off(world)

    def loses(request):
        if isinstance(request, lost):
            world.isolate(slave)
        return isinstance(request, lost)

    world.loses = loses
    if lost is Forward:
        await world.settle()
        world.applied = lambda zone, _change: zone is master and world.isolate(slave)
    await slave("user.enable", 2, False)
    if lost is Deny:
        world.cut.clear()
        world.applied = lambda zone, _change: zone is master and world.isolate(slave)
    await asyncio.sleep(20)
    assert (await where_it_works(world, ALICE), slave.status.denials) == ([], 1)
    world.loses, world.applied = lambda _request: False, lambda _zone, _change: None
    await master("user.enable", 2, True)
    token, backup = await add_token(master), slave.backup()
    await world.settle()
    slave.restore(backup)
    await world.settle()
    assert await where_it_works(world, token) == [0, 1]


@scenario
async def test_a_lockout_applies_here_although_the_masters_record_is_late(world):
    master, slave, _ = await cut_off(world)
    await world.settle()
    world.loses = lambda request: isinstance(request, Pull)
    assert not hasattr(await slave.answer("user.enable", 2, False), "warnings")
    assert await where_it_works(world, ALICE) == []
    await master("user.enable", 2, True)
    world.loses = lambda _request: False
    await world.settle()
    assert await where_it_works(world, ALICE) == [0, 1]


@scenario
async def test_a_recovering_master_and_its_slave_lock_users_out(world):
    master, slave, _ = await cut_off(world)
    await add_user(master, "bob")
    backup = master.backup()
    await master("user.update", 2, "LABEL=newer", 1)
    await world.settle()
    master.restore(backup, hold=True)
    assert (await master.answer("user.enable", 2, False)).warnings == [revocations.ONLY_HERE]
    await slave("user.enable", 3, False)
    await asyncio.sleep(10)
    assert [await where_it_works(world, it) for it in (ALICE, "bob:a-secret")] == [[1], [0]]
    await resume(master, roll_back=False)
    await world.settle()
    assert [await where_it_works(world, it) for it in (ALICE, "bob:a-secret")] == [[], []]
    assert await master.read("TEMPLATE/LABEL", "user.info", 2) == "newer"


@scenario
async def test_a_denial_is_not_for_the_next_account_with_its_id(world):
    master, slave = await world.federate(2)
    backup = master.backup()
    await add_user(master, "alice")
    await world.settle()
    world.isolate(slave)
    await slave("user.enable", 2, False)
    master.restore(backup, on_empty_disk=True)
    await asyncio.sleep(30)
    await resume(master, roll_back=True)
    master.database.apply(Change((User(oid=2, name="bob", groups={1}, password="-").insert(),)))
    await world.settle()
    assert await slave.read("concat(NAME, ENABLED)", "user.info", 2) == "bob1"


@scenario
async def test_a_later_call_does_not_overtake_a_denial(world):
    master, slave, _ = await cut_off(world)
    handle = master.federation.handle

    async def fail_once(zone_id, request):
        if isinstance(request, Deny):
            master.federation.handle = handle
            await asyncio.sleep(60)
        return await handle(zone_id, request)

    for denial, later in (
        (("user.enable", 2, False), ("user.enable", 2, True)),
        (("user.login", "alice", "", 0), ("user.login", "alice", "new-word", -1)),
    ):
        world.isolate(slave)
        await slave(*denial)
        master.federation.handle = fail_once
        world.cut.clear()
        while master.federation.handle is fail_once:
            await asyncio.sleep(0.1)
        await slave(*later, session=ALICE if later[0] == "user.login" else None)
        await asyncio.sleep(90)
        await world.settle()
    assert await where_it_works(world, "alice:new-word") == [0, 1]


@pytest.mark.parametrize("force", [False, True])
@pytest.mark.parametrize("promoted", [1, 2])
@scenario
async def test_a_denial_survives_a_promotion(world, promoted, force):
    *zones, _ = await cut_off(world, 3)
    await zones[2]("user.enable", 2, False)
    await zones[promoted].decide(promotion.promote, force=force)
    await world.settle()
    assert zones[0].status.master_id == zones[promoted].status.zone_id
    assert await where_it_works(world, ALICE) == []


@scenario
async def test_a_denial_survives_a_snapshot(world, monkeypatch):
    monkeypatch.setattr(log, "RECORDS_MAX", 1)
    master, slave, _ = await cut_off(world)
    await slave("user.enable", 2, False)
    for name in ("bob", "carol", "dave"):
        await add_user(master, name)
    accepted = []
    world.applied = lambda _zone, _change: accepted.append(slave.services.caller(ALICE, ""))
    await world.settle()
    assert set(accepted) == {None}
    assert await where_it_works(world, ALICE) == []


@scenario
async def test_a_denial_ends_with_its_account(world):
    master, slave, _ = await cut_off(world)
    await slave("user.enable", 2, False)
    await master("user.delete", 2)
    await add_user(master, "alice")
    await world.settle()
    assert await where_it_works(world, ALICE) == [0, 1]


@scenario
async def test_the_master_refuses_what_no_zone_stores(world):
    master, _ = await world.federate(2)
    lockout = Denial(1, ACCOUNT, "serveradmin", "a" + "0" * 16, 0)
    for sent in ([], [lockout] * 17, [lockout._replace(id="a b")], [lockout._replace(uid=0)]):
        with pytest.raises(Failure, match=r"no denials|cannot be disabled"):
            await master.decide(denials.carry_out, sent)


@scenario
async def test_a_zone_that_has_left_keeps_its_denials(world):
    _, slave, token = await cut_off(world)
    login = log_in(slave)
    await slave("user.enable", 2, False)
    await slave.decide(roles.leave)
    await asyncio.sleep(10)
    assert not await works(slave, ALICE)
    await slave("user.enable", 2, True)
    sessions = (ALICE, await add_token(slave), token, login)
    assert [await works(slave, it) for it in sessions] == [True, True, False, False]


@pytest.mark.parametrize("is_expelled", [False, True])
@scenario
async def test_a_zone_delivers_its_denials_when_it_rejoins(world, is_expelled):
    master, slave, token = await cut_off(world)
    await slave("user.enable", 2, False)
    if not is_expelled:
        await slave("federation.leave")
        await asyncio.sleep(10)
    await master("federation.expel", 100)
    world.cut.clear()
    assert await where_it_works(world, token) == [0]
    await rejoin(world, slave, master)
    assert await where_it_works(world, ALICE) == []


@scenario
async def test_tenants_cannot_crowd_out_an_administrator(world, monkeypatch):
    for name, most in {"EACH_TENANT_MAX": 1, "TENANTS_MAX": 2, "DENIALS_MAX": 3}.items():
        monkeypatch.setattr(revocations, name, most)
    master, slave, token = await cut_off(world)
    for name in ("bob", "carol"):
        await add_user(master, name)
    await world.settle()
    world.isolate(slave)

    def revoke(name, text=""):
        return slave("user.login", name, text, 0, session=f"{name}:a-secret")

    await revoke("alice")
    await revoke("alice")  # This needs no more room.
    with pytest.raises(Refused, match="ask an administrator"):
        await revoke("alice", token.partition(":")[2])
    await revoke("bob")
    with pytest.raises(Refused, match="ask an administrator"):
        await revoke("carol")
    await slave("user.enable", 2, False)
    with pytest.raises(Refused, match="too many revocations"):
        await slave("user.enable", 3, False)


@scenario
async def test_a_disabled_master_is_recognised_by_its_code(world):
    master, slave, _ = await cut_off(world)
    await world.settle()
    await master("zone.enable", 0, False)
    other_words = patch("oned.model.calls.failures.ZONE_DISABLED", "Other words")
    with other_words, pytest.raises(Refused, match="zone 0, is disabled"):
        await add_token(slave)


@scenario
async def test_a_disabled_master_is_named_and_takes_denials(world):
    master, slave, _ = await cut_off(world)
    await world.settle()
    await master("zone.enable", 0, False)
    with pytest.raises(Refused, match="master of the federation, zone 0, is disabled") as refusal:
        await add_token(slave)
    assert "zone disabled" not in str(refusal.value)
    assert (await slave.answer("group.allocate", "lab")).kind == "refused"
    await slave("user.enable", 2, False)
    await world.settle()
    assert await where_it_works(world, ALICE) == []
