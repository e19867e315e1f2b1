"""oneadmin gets back into a slave, a waiting master and a standby, and the zones agree later."""

import asyncio

import pytest

from oned.model.access.callers import SERVER
from oned.model.accounts import passwords
from oned.model.accounts.users import Factor, User
from oned.model.calls.failures import Failure
from oned.model.tables.entry import Change
from oned.resources.zone.credentials import conversion
from oned.resources.zone.credentials.admin_reset import RESET
from tests.oned.federation.scenarios import add_user, scenario, works
from tests.oned.federation.standby_site import ARCHIVE, Site
from tests.oned.federation.world import ONEADMIN

NEW = "oneadmin:new-word"


@pytest.fixture(autouse=True)
def _cheap_hashes(monkeypatch):
    monkeypatch.setattr(passwords, "_MEMORY_KIB", 8)


async def reset(zone):
    zone.services.observed.federation = zone.federation.report
    await zone.changes.carry_out(RESET, ["a", *NEW.split(":"), True], SERVER, lambda: SERVER)
    assert await works(zone, NEW)
    assert not await works(zone, zone.session)


@scenario
async def test_a_short_password_is_taken_only_if_oneadmin_has_it_already(world):
    zone, _ = await world.federate(2)
    user = User.load(zone.database, 0)
    user.set_password("short")
    zone.database.apply(Change((user.update(),)))
    with pytest.raises(Failure, match="min length is 8 chars"):
        await zone.changes.carry_out(
            RESET, ["a", "oneadmin", "other", True], SERVER, lambda: SERVER
        )
    await zone.changes.carry_out(RESET, ["a", "oneadmin", "short", True], SERVER, lambda: SERVER)
    assert await works(zone, "oneadmin:short")


@scenario
async def test_a_factor_from_an_earlier_release_is_removed_on_request(world):
    zone, _ = await world.federate(2)
    user = User.load(zone.database, 0)
    user.factor = Factor("A" * 32)
    zone.database.apply(Change((user.update(),)))
    for removes in (False, True):
        await zone.changes.carry_out(RESET, ["a", *NEW.split(":"), removes], SERVER, lambda: SERVER)
        assert await works(zone, NEW)
        assert bool(User.load(zone.database, 0).factor.secret) != removes


@scenario
async def test_a_slave_in_contact_refers_to_its_master(world):
    master, slave = await world.federate(2)
    with pytest.raises(Failure, match="server of the master"):
        await reset(slave)
    await reset(master)
    await world.settle()
    assert await works(slave, NEW)


@pytest.mark.parametrize("is_promoted", [False, True])
@scenario
async def test_a_lone_slave_keeps_the_password_only_if_it_is_promoted(world, is_promoted):
    master, slave, _ = zones = await world.federate(3)
    await master.decide(conversion.begin)
    await asyncio.sleep(15)
    world.isolate(master)
    await asyncio.sleep(30)
    await reset(slave)
    assert passwords.is_slow_hash(User.load(slave.database, 0).password)
    assert "user.resetadmin" in await slave("zone.audit", session=NEW)
    if is_promoted:
        await slave("federation.promote", True, session=NEW)
    await world.settle()
    assert all([await works(zone, NEW if is_promoted else ONEADMIN) for zone in zones])


@pytest.mark.parametrize("rolls_back", [False, True])
@pytest.mark.parametrize("is_behind", [False, True])
@scenario
async def test_a_waiting_master_can_be_resumed(world, rolls_back, is_behind):
    master, slave = await world.federate(2)
    backup = master.backup()
    if is_behind:
        await add_user(master, "alice")
        await world.settle()
    master.restore(backup, hold=True)
    await asyncio.sleep(10)
    await reset(master)
    master.session = NEW
    await asyncio.sleep(10)
    mark = await master.read("MARK", "federation.differences")
    await master("federation.resume", rolls_back, str(mark))
    await world.settle()
    assert await works(slave, NEW if rolls_back else ONEADMIN)


@pytest.mark.parametrize("is_federated", [False, True])
@scenario
async def test_a_standby_changes_its_own_password_and_keeps_following(world, is_federated):
    primary = world.add(archive=ARCHIVE)
    if is_federated:
        await world.add().join(primary)
    site = Site(world, primary)
    await reset(site.zone)
    site.zone.session = NEW
    await primary("user.update", 0, "A=1", 1)
    await site.hand_over()
    await site.promote("planned")
    assert await site.zone.read("TEMPLATE/A", "user.info", 0) == "1"
    if is_federated:
        await world.settle()
