"""Protected credentials spread through a federation, and outlast joins, restores and promotions."""

import asyncio
import hashlib

import pytest

from oned.model.accounts import passwords, protection, users
from oned.model.accounts.protection import State
from oned.model.calls.data_migrations import PROGRESS
from oned.model.tables import repairs
from oned.resources.zone.credentials import conversion
from tests.oned.federation.rejoining import errors, join, rejoin, token_for
from tests.oned.federation.scenarios import ALICE, add_token, add_user, scenario, works
from tests.oned.federation.standby_site import ARCHIVE, Site
from tests.oned.federation.world import Refused

PASSWORDS = ("a-secret", "former-word", "own", "password-0", "password-1", "password-2")
DIGESTS = {hashlib.sha256(password.encode()).hexdigest(): password for password in PASSWORDS}


@pytest.fixture(autouse=True)
def _cheap_hashes(monkeypatch):
    monkeypatch.setattr(passwords, "_MEMORY_KIB", 8)


def protect(zone):
    return zone.decide(conversion.begin)


def state(zone):
    return protection.state(zone.database)


def unsalted(zone):
    """Return the passwords whose digest is in any table. These zones encrypt nothing."""
    tables = zone.rows("SELECT name FROM sqlite_master WHERE type = 'table'")
    content = str([zone.rows(f"SELECT * FROM {table}") for (table,) in tables])
    return {password for digest, password in DIGESTS.items() if digest in content}


def watch_state(world):
    """Return a list that collects the digests of zones that call themselves protected."""
    untrue = []
    world.applied = lambda zone, _: state(zone) is State.PROTECTED and untrue.extend(unsalted(zone))
    return untrue


async def assert_protected(world):
    await asyncio.sleep(15)
    if world.zones[0].services.membership.epoch:
        await world.settle()
    for zone in world.zones:
        assert (state(zone), unsalted(zone), errors(zone)) == (State.PROTECTED, set(), [])
        assert await works(zone, ALICE)
        assert not await works(zone, "alice:former-word")


async def with_accounts(world, count):
    """Return a federation whose log has a former password, and that of a deleted user."""
    master, *_ = zones = await world.federate(count)
    await master(
        "user.passwd", await master("user.allocate", "alice", "former-word", "core"), "a-secret"
    )
    await master("user.delete", await add_user(master, "gone"))
    await world.settle()
    assert unsalted(master) == {"former-word", "a-secret", "password-0"}
    return zones


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_one_call_protects_all_zones(world, number):
    zones = await with_accounts(world, 3)
    token = await add_token(zones[0])
    await protect(zones[number])
    assert state(zones[number]) is State.CONVERTING
    await assert_protected(world)
    assert await works(zones[2], token)
    await protect(zones[2])
    assert state(zones[2]) is State.PROTECTED


@pytest.mark.parametrize("seed", range(4))
@scenario
async def test_the_state_is_true_under_writes_and_failovers(world, seed):
    master, slave = await with_accounts(world, 2)
    oids = [await add_user(master, f"user-{number}") for number in range(20)]
    world.random.seed(seed)
    untrue = watch_state(world)
    await asyncio.gather(add_user(master, "before"), protect(master), add_user(master, "after"))
    for number in range(25):
        await master("user.update", oid := world.random.choice(oids), f"N={number}", 1)
        if world.random.random() < 0.2:
            world.random.choice((master, slave)).fail_over()
    await assert_protected(world)
    assert await slave.read("TEMPLATE/N", "user.info", oid) == "24"
    assert untrue == []


@scenario
async def test_a_slave_without_its_master_waits_quietly_and_finishes_when_promoted(world):
    master, slave = await with_accounts(world, 2)
    world.isolate(slave)
    await add_user(master, "lost")
    await protect(slave)
    await asyncio.sleep(5)
    applied = slave.database.applied
    await asyncio.sleep(5)
    assert (state(slave), slave.database.applied) == (State.CONVERTING, applied)
    await slave("federation.promote", True)
    await world.settle()
    await assert_protected(world)
    assert master.status.lost_writes == 1


@pytest.mark.parametrize("is_promoted", [False, True])
@scenario
async def test_a_zone_that_was_cut_off_brings_no_digest_back(world, is_promoted):
    master, slave = await with_accounts(world, 2)
    world.isolate(slave)
    await add_user(master, "missed")
    await protect(master)
    await asyncio.sleep(5)
    assert (state(master), state(slave)) == (State.PROTECTED, State.PLAIN)
    if is_promoted:
        await slave("federation.promote", True)
    await world.settle()
    await assert_protected(world)
    assert await works(slave, "missed:a-secret") != is_promoted


@pytest.mark.parametrize("protected", [(0,), (1,), (0, 1)], ids=["master", "applicant", "both"])
@scenario
async def test_a_join_protects_both_zones_and_keeps_their_passwords(world, protected):
    master, applicant = zones = world.add(), world.add()
    await add_user(master, "bob")
    await add_user(applicant, "alice")
    for number in protected:
        await protect(zones[number])
    token = await token_for(master)
    with pytest.raises(Refused, match="password"):
        await applicant("federation.join", token, "wrong", True)
    assert protection.is_on(master.database) == (0 in protected)
    await join(applicant, token, keep=True)
    await assert_protected(world)
    await applicant("federation.promote", False)
    await world.settle()
    await add_user(master, "carol")
    await assert_protected(world)
    assert await works(applicant, "bob:a-secret")


@pytest.mark.parametrize("protected", [(1,), (0, 1)], ids=["returning", "both"])
@scenario
async def test_salts_alone_are_no_difference_for_a_returning_zone(world, protected):
    master, slave = zones = await with_accounts(world, 2)
    bob = await add_user(slave, "bob")
    await slave("federation.leave")
    for number in protected:
        await protect(zones[number])
    await slave("user.passwd", bob, "another-word")
    with pytest.raises(Refused, match=r"\(bob\): perhaps the password") as refusal:
        await rejoin(world, slave, master)
    assert "alice" not in str(refusal.value)
    assert protection.is_on(master.database) == (0 in protected)
    await rejoin(world, slave, master, keep=True)
    await assert_protected(world)
    assert master.names()[2:] == ["alice", "bob"]


@pytest.mark.parametrize("restored", ["slave", "master", "rolled back"])
@scenario
async def test_a_backup_from_before_is_protected_again_by_the_federation(world, restored):
    master, slave = await with_accounts(world, 2)
    zone = slave if restored == "slave" else master
    backup = zone.backup()
    await protect(master)
    await assert_protected(world)
    untrue = watch_state(world)
    zone.restore(backup, on_empty_disk=True)
    if zone is master:
        await asyncio.sleep(10)
        assert state(master) is State.CONVERTING
        assert "password hashed in another way" in await master("federation.differences")
        mark = await master.read("MARK", "federation.differences")
        await master("federation.resume", restored == "rolled back", str(mark))
    await assert_protected(world)
    assert untrue == []


@scenario
async def test_a_digest_that_onedb_writes_is_converted(world):
    master, _ = await with_accounts(world, 2)
    query = "SELECT body FROM user_pool WHERE oid = 2"
    ((plain,),) = master.rows(query)
    await protect(master)
    await assert_protected(world)
    untrue = watch_state(world)
    await master("zone.setbody", "user", 2, repairs.digest(master.rows(query)[0]), plain)
    await assert_protected(world)
    assert untrue == []


@scenario
async def test_a_backup_from_the_middle_resumes(world):
    zone = world.add()
    for name in (*"abcdefghij", "alice"):
        await add_user(zone, name)
    await protect(zone)
    while not PROGRESS.get(zone.database, "credentials-passwords").done:
        await asyncio.sleep(0.001)
    backup = zone.backup()
    await assert_protected(world)
    zone.restore(backup)
    assert (state(zone), unsalted(zone)) == (State.CONVERTING, {"a-secret"})
    await assert_protected(world)


@pytest.mark.parametrize("is_older", [True, False], ids=["older standby", "newer standby"])
@pytest.mark.parametrize("password", ["own", "password-0"])
@scenario
async def test_a_standby_follows_and_hashes_its_own_password(world, is_older, password):
    primary = world.add(archive=ARCHIVE)
    await world.add().join(primary)
    await add_user(primary, "alice")
    site = Site(world, primary, password) if is_older else None
    await protect(primary)
    await assert_protected(world)
    site = site or Site(world, primary, password)
    await site.hand_over()
    assert (state(site.zone), unsalted(site.zone)) == (State.PROTECTED, set())
    assert passwords.matches(users.by_name(site.zone.database, "oneadmin").password, password)
    assert ("may not be the standby's" in await site.promote("planned")) == (password == "own")
    await assert_protected(world)


@scenario
async def test_a_write_waits_until_the_switch_before_it_is_applied(world):
    zone = world.add()
    switching = world.spawn(protect(zone))
    while not zone.database.in_flight:
        await asyncio.sleep(0)
    assert not protection.is_on(zone.database)
    assert await zone.decide(lambda _call: protection.is_on(zone.database))
    await switching
