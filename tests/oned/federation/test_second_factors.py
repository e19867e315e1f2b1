"""Factors and requirements hold in all zones, and the master uses codes up for all."""

import pytest

from oned.api.logins.tickets import Holder, Proof
from oned.model.accounts import second_factors, users
from oned.resources.accounts.second_factors import Verdict
from tests.oned.console.authenticator_app import SECRET
from tests.oned.federation.scenarios import ALICE, add_user, scenario
from tests.oned.federation.world import Refused

RECOVERY = "aaaa-bbbb-cccc-dddd"


async def console(zone, method, *arguments):
    holder = Holder(users.by_name(zone.database, "alice"), None, Proof.CODE)
    ticket = zone.services.tickets.issue(holder, 60)
    return await zone(f"user.{method}", *arguments, session=str(ticket))


def code(zone):
    return second_factors.generator(SECRET * 2).generate(zone.services.now()).decode()


async def enrolled(world):
    master, slave = await world.federate(2)
    await add_user(slave, "alice")
    await console(slave, "enrollfactor", SECRET * 2, second_factors.digest(RECOVERY))
    return master, slave


@scenario
async def test_a_code_works_in_one_zone(world):
    master, slave = await enrolled(world)
    now = code(slave)
    for typed in (now, RECOVERY):
        assert await console(slave, "spendcode", typed) == Verdict.RIGHT
        assert await console(master, "spendcode", typed) != Verdict.RIGHT
    assert await console(master, "checkcode", now) == Verdict.USED_CODE


@scenario
async def test_a_cut_off_zone_takes_a_code_once_and_no_recovery_code(world):
    _, slave = await enrolled(world)
    world.isolate(slave)
    assert await console(slave, "checkcode", now := code(slave)) == Verdict.RIGHT
    slave.fail_over()
    assert await console(slave, "checkcode", now) == Verdict.USED_CODE
    with pytest.raises(Refused, match="needs the master"):
        await console(slave, "spendcode", RECOVERY)


@scenario
async def test_a_requirement_and_its_tokens_reach_all_zones(world):
    master, slave = await enrolled(world)
    await slave("group.update", 1, "REQUIRE_SECOND_FACTOR=YES", 1)
    token = await console(slave, "login", "alice", "", 600)
    for zone in (master, slave):
        await zone("user.info", -1, session=f"alice:{token}")
        with pytest.raises(Refused, match="in the web console"):
            await zone("user.info", -1, session=ALICE)
