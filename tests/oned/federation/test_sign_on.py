"""A provider's users in a slave zone."""

from __future__ import annotations

import itertools

import pytest

from oned.api.oidc_logins import ProviderLogins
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
    session = f"carol:{await slave('user.login', 'carol', '', 60, dev)}"
    await slave("user.info", -1, session=session)
    with pytest.raises(Refused, match="single sign-on"):
        await slave("user.login", "carol", "", 60, dev, session=session)
    world.isolate(slave)
    assert await log_in("carol", dev) == await log_in("carol", dev, ops) == {dev}
    for name, gid in (("carol", ops), ("dave", dev)):
        with pytest.raises(Failure, match="needs the master"):
            await log_in(name, gid)
