"""A OneVM is created, restarted and deleted while the operator or the zone's leader is killed."""

import asyncio
import itertools

import pytest

from oned.cli.client import Client
from onezone_operator.errors import ZoneUnreachable
from tests.oned.processes.local_zone import LocalZone
from tests.operator.support.cloud import cloud_world, undisturbed
from tests.operator.support.vms import KIND, Owner, values

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


async def live(owner: Owner) -> None:
    await owner.apply(deletionPolicy="Delete", securityGroups=["web"])
    assert owner.all_vms() == [owner.oid]
    await owner.stall("RestartRequired", memoryMB=16)
    vm = await owner.apply(allowRestart=owner.status["restart"]["token"])
    assert (values(vm, "MEMORY"), owner.boots()) == (["16"], 2)
    oid = owner.oid
    owner.world.remove(KIND, owner.name)
    await owner.world.until_in_sync(seconds=7)
    assert (owner.all_vms(), owner.world.info("vm", oid).findtext("STATE")) == ([oid], "6")


async def test_the_operator_is_killed_after_every_write(tmp_path):
    zone = LocalZone(tmp_path, servers=1)
    zone.up()
    try:
        for number in itertools.count(1):
            async with cloud_world(zone) as world:
                world.killed_after = world.calls + number
                await live(Owner(world, f"killed-{number}"))
                if not world.cuts:
                    break
    finally:
        zone.down()
    assert number > 15


async def test_the_leader_is_killed_while_it_creates_the_vm(tmp_path):
    zone = LocalZone(tmp_path)

    async def kill(method, send):
        assert method == "one.template.instantiate"
        world.intercept, leader = undisturbed, zone.leader()
        sent = asyncio.ensure_future(send())
        await asyncio.sleep(delay)  # Before, during or after the commit.
        zone.kill(leader)
        await asyncio.gather(sent, return_exceptions=True)
        await asyncio.to_thread(zone.up)
        world.client.endpoint = zone.leader()["endpoint"]
        world.admin = Client(world.client.endpoint, zone.session, 60)
        raise ZoneUnreachable("no answer")

    zone.up()
    try:
        for delay in (0.003, 0.2):
            async with cloud_world(zone) as world:
                owner, world.intercept = Owner(world, f"after-{delay}"), kill
                await owner.apply()
                assert owner.all_vms() == [owner.oid]
    finally:
        zone.down()
