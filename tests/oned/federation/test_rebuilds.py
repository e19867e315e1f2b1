"""A rebuild sets oneadmin's password and the ENDPOINT outside the federation's log."""

import asyncio

import pytest

from oned.model.federation import membership
from oned.model.tables import attributes
from oned.raft.types import Member, ServerId
from oned.resources.federation import rebuilds
from oned.resources.zone.restores import federated
from oned.storage.bootstrap import forced_bootstrap_change
from tests.oned.federation.scenarios import add_user, scenario, works

OWN = "oneadmin:own-word"
ENDPOINT = "http://elsewhere:2633/RPC2"


def rebuild(zone, backup, *, password="own-word", endpoint=None, **options):
    """Restore, and do what ``onedb restore --first-server`` adds before the zone starts."""
    zone.restore(backup, **options)
    server = Member(ServerId(0), "first", "http://first:2633/RPC2", "first:2635", "d", voter=True)
    own = {"oneadmin": ("oneadmin", password), "endpoint": endpoint}
    change = forced_bootstrap_change(zone.database, server, now=1, **own)
    zone.fail_over(lambda: zone.database.apply(change))


async def resume(zone, *, roll_back=False):
    await asyncio.sleep(15)
    zone.session = OWN
    await zone(
        "federation.resume", roll_back, str(await zone.read("MARK", "federation.differences"))
    )


async def accepting(zones, session):
    return [await works(zone, session) for zone in zones]


@pytest.mark.parametrize("restored", [0, 1], ids=["master", "slave"])
@pytest.mark.parametrize("times", [1, 2])
@scenario
async def test_the_federations_password_returns_without_a_wait(world, restored, times):
    zones = await world.federate(2)
    zone = zones[restored]
    for _ in range(times):  # The second backup has the first rebuild's password.
        rebuild(zone, zone.backup())
    await world.settle()
    assert await accepting(zones, zone.session) == [True, True]
    assert await accepting(zones, OWN) == [False, False]
    assert attributes.read(zone.database, rebuilds.ADMIN) is None


@scenario
async def test_a_master_whose_slave_lags_does_not_spread_its_one_auth(world):
    master, slave = zones = await world.federate(2)
    earlier = slave.backup()
    await add_user(master, "alice")
    await world.settle()
    slave.restore(earlier)
    rebuild(master, master.backup())
    await world.settle()
    assert await accepting(zones, OWN) == [False, False]
    assert await accepting(zones, "alice:a-secret") == [True, True]


@scenario
async def test_a_changed_password_is_confirmed_by_one_auth_and_by_nothing_else(world):
    master, slave = zones = await world.federate(2)
    backup = master.backup()
    await master("user.passwd", 0, "own-word")
    master.session = slave.session = OWN
    await world.settle()
    rebuild(master, backup)
    await world.settle()
    assert await accepting(zones, OWN) == [True, True]

    rebuild(master, backup, password="third")
    await asyncio.sleep(15)
    assert master.status.is_recovering
    assert await accepting(zones, "oneadmin:third") == [True, False]


@scenario
async def test_a_rollback_gives_all_zones_the_password_of_one_auth(world):
    master, _ = zones = await world.federate(2)
    rebuild(master, master.backup(), hold=True)
    await resume(master, roll_back=True)
    await world.settle()
    assert await accepting(zones, OWN) == [True, True]


@scenario
async def test_a_master_without_its_slaves_keeps_the_password_of_one_auth(world):
    master, slave = await world.federate(2)
    world.isolate(slave)
    rebuild(master, master.backup())
    await resume(master)
    await asyncio.sleep(15)
    assert (master.status.is_recovering, await works(master, OWN)) == (False, True)


@pytest.mark.parametrize("restored", [0, 1], ids=["master", "slave"])
@scenario
async def test_a_new_endpoint_reaches_all_zones(world, restored):
    zones = await world.federate(2)
    zone = zones[restored]
    rebuild(zone, zone.backup(), endpoint=ENDPOINT)
    await asyncio.sleep(15)
    await world.settle()
    oid = zone.services.zone_id
    assert [await it.read("TEMPLATE/ENDPOINT", "zone.info", oid) for it in zones] == [ENDPOINT] * 2


@scenario
async def test_a_restore_says_what_it_does_in_the_federation(world):
    zones = await world.federate(2)
    alone, (master, slave) = membership.ALONE, (it.services.membership for it in zones)
    await zones[1]("federation.promote", False)
    await asyncio.sleep(5)
    deposed, promoted = (it.services.membership for it in zones)
    assert federated.notes(alone, alone) == []
    for own, later, said, objection in (
        (master, alone, "takes newer users", ""),
        (master, master, "takes newer users", ""),
        (master, deposed, "is a slave", "zone 100 has become the master"),
        (slave, alone, "is a slave", "Restore its master, zone 0"),
        (slave, promoted, "has become the master", "is a slave"),
        (alone, slave, "Otherwise expel zone 100", "in no federation"),
        (alone, master, "promote --force' in a slave, then expel zone 0", "in no federation"),
    ):
        assert said in " ".join(federated.notes(own, later))
        found = federated.why_no_rollback(own, later)
        assert (objection in found, bool(found)) == (True, bool(objection))
    assert "resume --roll-back" in federated.notes(master, master, is_held=True)[0]
