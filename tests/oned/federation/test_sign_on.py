"""A provider's users in a slave zone."""

import asyncio
import itertools

import pytest

from oned.api.oidc_logins import ProviderLogins
from oned.model.accounts import denials
from oned.model.calls.failures import Failure
from oned.resources.accounts.provider_users import Person
from tests.oned.federation.scenarios import scenario
from tests.oned.federation.world import Refused


@scenario
async def test_the_master_creates_them_and_only_a_lost_group_needs_it_again(world):
    master, slave = await world.federate(2)
    dev, ops = [await master("group.allocate", name) for name in ("dev", "ops")]
    await world.settle()
    logins, serial = (
        ProviderLogins(slave.services, slave.changes, slave.dispatcher.leader),
        itertools.count(),
    )

    async def log_in(name, *gids, attempt=""):
        attempt = attempt or f"{slave.services.now():010}-{next(serial):016x}"
        return (
            await logins.record(Person(f"issuer#{name}", name, frozenset(gids)), attempt)
        ).groups

    first = f"{slave.services.now():010}-{'f' * 16}"
    assert await log_in("carol", dev, attempt=first) == {dev}
    assert "carol" in master.names()
    with pytest.raises(Failure, match="used already"):
        await log_in("carol", dev, attempt=first)
    await slave("user.allocate", "lead", "a-secret", "", [dev])
    await slave("group.addadmin", dev, 3)
    session = f"carol:{await slave('user.login', 'carol', '', 6000, -1, session='lead:a-secret')}"
    await slave("user.info", -1, session=session)
    with pytest.raises(Refused, match="single sign-on"):
        await slave("user.login", "carol", "", 60, dev, session=session)
    world.isolate(slave)
    assert await log_in("carol", dev) == await log_in("carol", dev, ops) == {dev}
    for name, gid in (("carol", ops), ("dave", dev)):
        with pytest.raises(Failure, match="needs the master"):
            await log_in(name, gid)
    with pytest.raises(Refused, match="authenticated"):
        await slave("user.info", -1, session=session)


@scenario
async def test_a_cut_off_slave_suspends_users_and_the_master_follows(world):
    master, slave = await world.federate(2)
    logins = ProviderLogins(slave.services, slave.changes, slave.dispatcher.leader)
    serial = itertools.count()

    async def log_in(name):
        attempt = f"{slave.services.now():010}-{next(serial):016x}"
        return await logins.record(Person(f"issuer#{name}", name, frozenset({0})), attempt)

    carol, dave = [(await log_in(name)).oid for name in ("carol", "dave")]
    session = f"carol:{await slave('user.login', 'carol', '', 6000, -1)}"
    world.isolate(slave)
    await master("user.enable", dave, False)
    for name in ("carol", "dave"):
        await logins.suspend(f"issuer#{name}")
    with pytest.raises(Refused, match="authenticated"):
        await slave("user.info", -1, session=session)
    with pytest.raises(Failure, match="needs the master"):
        await log_in("carol")
    await world.settle()
    await asyncio.sleep(30)
    await world.settle()
    suspended = denials.load(master.services.database.reader, carol)
    assert (suspended.is_suspended, suspended.groups) == (True, {1})
    returned = await log_in("carol")
    assert (returned.enabled, returned.groups, returned.tokens) == (True, {0}, [])
    with pytest.raises(Failure, match="disabled"):
        await log_in("dave")
