"""A zone adopts a new ``one_key``, and stays in its federation."""

import asyncio
import re
from unittest.mock import patch

import pytest
from lxml import etree

from oned.conversion import seeds
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import levels
from oned.model.tables.entry import Change
from oned.resources.catalogue import DATA_MIGRATIONS
from oned.resources.federation import keys
from oned.resources.zone import one_key
from oned.resources.zone.credentials import reencryption
from oned.storage.credentials import _Cipher
from oned.storage.inspection import Frozen
from tests.oned.federation.rejoining import VM, join, token_for
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused

NEW = "n" * 32
BASE64 = "[A-Za-z0-9+/]{22,}={0,2}"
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


def opened_by(zone, key):
    """Return the tables with an attribute or a credential that ``key`` alone decrypts."""
    cipher = AttributeCipher(key)
    credentials = _Cipher(cipher.keys)
    tables = [name for (name,) in zone.rows("SELECT name FROM sqlite_master WHERE type = 'table'")]
    stored = Frozen(zone.database.connection)
    texts = {name: str(stored.rows(f"SELECT * FROM {name}")) for name in tables}
    return {
        name
        for name, text in texts.items()
        if credentials.has_marker(text) or any(map(cipher.open, re.findall(BASE64, text)))
    }


async def wait_for_migrations(zone):
    while names := [name for (name,) in zone.rows("SELECT name FROM data_migrations")]:
        for name in names:
            await zone.changes.decide(DATA_MIGRATIONS[name].advance)


@pytest.mark.parametrize("number", [0, 1], ids=["master", "slave"])
@scenario
async def test_the_former_key_opens_nothing_that_is_stored(world, number):
    zones = await world.federate(2)
    zone = zones[number]
    uid = await add_user(zone, "alice")
    await zone("user.update", uid, "SSH_PASSPHRASE=words", 1, session=ALICE)
    market = await zone("market.allocate", MARKET)
    vm = await zone("vm.allocate", f"{VM} CONTEXT=[PASSWORD=guest]", True)
    await world.settle()
    stale = await zone.read("TEMPLATE/SSH_PASSPHRASE", "user.info", uid)
    head = zones[0].rows("SELECT MAX(sequence) FROM federation_log")
    old = put_key(zone)
    assert opened_by(zone, old) >= {"user_pool", "marketplace_pool", "vm_pool", "federation_log"}
    await adopt(zone, old)
    await zone.changes.decide(DATA_MIGRATIONS["credentials-again-vm-pool"].advance)
    zone.fail_over()
    await wait_for_migrations(zone)
    assert opened_by(zone, old) == set()
    assert zones[0].rows("SELECT MAX(sequence) FROM federation_log") == head

    # A client may send back what it has read before.
    await zone("user.update", uid, f'SSH_PASSPHRASE="{stale}"', 1, session=ALICE)
    await world.settle()
    assert opened_by(zone, old) == set()
    assert await zone.read("TEMPLATE/CONTEXT/PASSWORD", "vm.info", vm, True) == "guest"
    for each in zones:
        assert await each.read(SECRET, "market.info", market, True) == "hidden"
        assert await each.read("TEMPLATE/SSH_PASSPHRASE", "user.info", uid, True) == "words"


@scenario
async def test_a_key_that_was_replaced_before_the_upgrade_is_retired_by_it(world):
    zone = world.add()
    await zone("market.allocate", MARKET)
    with patch.object(reencryption, "begin"):  # as release 0.6 did
        await adopt(zone, old := put_key(zone))
    assert not zone.rows("SELECT name FROM data_migrations")
    assert opened_by(zone, old) == {"marketplace_pool"}
    zone.database.apply(Change(levels.reached(levels.FLOOR - 1)))
    zone.database.apply(seeds.raised(zone.database, zone.config))
    await wait_for_migrations(zone)
    assert opened_by(zone, old) == set()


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


@pytest.mark.parametrize("reported", ["", "another"])
@scenario
async def test_a_key_that_a_running_server_lacks_is_not_adopted(world, reported):
    zone, _ = await world.federate(2)
    old = put_key(zone)
    zone.services.observed.peer_keys = {"follower": reported}
    with pytest.raises(Refused, match="new one_key is not on follower"):
        await adopt(zone, old)
    assert certificate_key_opens(zone, old.strip())
    zone.services.observed.peer_keys = {"follower": sealing.fingerprint(AttributeCipher(NEW))}
    await adopt(zone, old)
    assert certificate_key_opens(zone, NEW)
