"""Rights and hooks are the same, whichever zone is the master."""

import base64
import json

import pytest

from oned.cli.programs.oneacl.commands import encode_rule
from oned.resources.federation import promotion
from tests.oned.federation.scenarios import ALICE, MARKET, add_user, scenario
from tests.oned.federation.world import Refused

HOOK = 'NAME=h TYPE=api CALL={} COMMAND=a ARGUMENTS="$API"'


async def masters(world):
    """Give each zone the master's role in turn."""
    for zone in world.zones:
        if zone.services.membership.is_slave:
            await zone.decide(promotion.promote, force=False)
        await world.settle()
        assert not zone.services.membership.is_slave
        yield zone


async def allow(world, *rules):
    for rule in rules:
        await world.zones[0]("acl.addrule", *encode_rule(rule))
    await world.settle()


async def may(zone, method, *arguments, session=ALICE):
    try:
        await zone(method, *arguments, session=session)
    except Refused as error:
        if "Not authorized" not in str(error):
            raise
        return False
    return True


def events(zone):
    jobs = [json.loads(body) for (body,) in zone.rows("SELECT body FROM hook_queue ORDER BY oid")]
    return [base64.b64decode(job["arguments"]).decode() for job in jobs]


@pytest.mark.parametrize("granted", [0, 100])
@scenario
async def test_a_rule_allows_shared_writes_where_it_allows_reads(world, granted):
    zones = await world.federate(3)
    alice, group = await add_user(zones[0], "alice"), await zones[0]("group.allocate", "g")
    await allow(world, f"#{alice} GROUP+VDC/* USE+ADMIN+CREATE #{granted}")
    expected = [zone.services.zone_id == granted for zone in zones]
    async for master in masters(world):
        assert [await may(zone, "group.info", group) for zone in zones] == expected
        assert [await may(zone, "group.update", group, "A=1", 1) for zone in zones] == expected
        name = f"NAME=v{master.number}"
        assert [await may(zone, "vdc.allocate", name) for zone in zones] == expected


@scenario
async def test_a_zones_administrator_gives_away_only_that_zones_resources(world):
    west, east, _ = await world.federate(3)
    alice = await add_user(west, "alice")
    for zone in (west, east):
        cluster = await zone("cluster.allocate", "hers")
        for name, place in (("hers", cluster), ("other", 0)):
            await zone("host.allocate", name, "dummy", "dummy", place)
    await allow(
        world,
        f"#{alice} VDC+ZONE/* ADMIN *",
        f"#{alice} HOST/%{cluster} ADMIN #100",
        f"#{alice} NET/* ADMIN #100",
    )
    async for master in masters(world):
        vdc = await master("vdc.allocate", f"NAME=v{master.number}")
        assert await may(east, "vdc.addhost", vdc, 100, 0)
        assert not await may(east, "vdc.addhost", vdc, 100, 1)
        assert not await may(east, "vdc.addhost", vdc, 0, 0)
        assert not await may(west, "vdc.delhost", vdc, 100, 0)
        assert await may(east, "vdc.delhost", vdc, 100, 0)
        for zone in (west, east):
            assert not await may(zone, "vdc.addvnet", vdc, 0, -10)
        assert await may(east, "vdc.addvnet", vdc, 100, -10)
        assert await may(west, "vdc.delvnet", vdc, 100, -10)


@scenario
async def test_nobody_gains_a_right_in_another_zone_through_a_users_password(world):
    _, east = await world.federate(2)
    alice, bob = [await add_user(east, name) for name in ("alice", "bob")]
    await allow(world, f"#{alice} USER+VM/* MANAGE #100", f"#{bob} VM/* MANAGE #0")
    async for _ in masters(world):
        assert not await may(east, "user.passwd", bob, "taken-word")
    await allow(world, f"#{alice} VM/* MANAGE #0")
    async for _ in masters(world):
        assert await may(east, "user.passwd", bob, "shared-word")


@scenario
async def test_a_hook_runs_once_for_each_successful_call_in_any_zone(world):
    zones = await world.federate(3)
    for zone in zones[:2]:
        await zone("hook.allocate", HOOK.format("one.user.allocate"))
    names = []
    async for master in masters(world):
        for zone in zones:
            names.append(name := f"user-{master.number}-{zone.number}")
            await add_user(zone, name)
        zones[1].fail_over()
    await world.settle()
    assert events(zones[0]) == events(zones[1])
    assert len(events(zones[1])) == len(names)
    for name, event in zip(names, events(zones[1]), strict=True):
        assert f"<NAME>{name}</NAME>" in event
        assert "secret" not in event
    assert events(zones[2]) == []


@scenario
async def test_a_zone_that_was_cut_off_runs_its_hooks_later_also_for_a_call_without_effect(world):
    master, slave = await world.federate(2)
    await slave("hook.allocate", HOOK.format("one.group.update"))
    world.isolate(slave)
    for _ in range(2):
        await master("group.update", 1, "A=1", 1)
    assert events(slave) == []
    await world.settle()
    assert len(events(slave)) == 2


@scenario
async def test_a_failed_call_runs_the_hooks_of_the_zone_that_was_called(world):
    zones = await world.federate(2)
    for zone in zones:
        await zone("hook.allocate", HOOK.format("one.market.allocate"))
    await add_user(zones[0], "alice")
    async for _ in masters(world):
        for called in zones:
            before = [len(events(zone)) for zone in zones]
            assert not await may(called, "market.allocate", MARKET)
            await world.settle()
            added = [len(events(zone)) - count for zone, count in zip(zones, before, strict=True)]
            assert added == [zone is called for zone in zones]
            assert "<RESULT>0</RESULT>" in events(called)[-1]
            assert "hidden" not in events(called)[-1]


@scenario
async def test_a_hook_gets_secrets_under_the_key_of_its_own_zone(world):
    master, slave = await world.federate(2)
    await slave("hook.allocate", HOOK.format("one.user.delete"))
    alice = await add_user(master, "alice")
    await slave("user.update", alice, "SSH_PRIVATE_KEY=hidden", 1)
    sealed = await slave.read("//SSH_PRIVATE_KEY", "user.info", alice)
    await master("user.delete", alice)
    await world.settle()
    (event,) = events(slave)
    assert sealed in event
    assert "hidden" not in event
