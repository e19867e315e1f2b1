"""Real servers with default timers, whose disks are slow or stuck together."""

import asyncio
import shutil
import xmlrpc.client

import pytest

from lab.zonelab.trouble import Trouble
from oned.fitness.stalls import REFUSE_SECONDS
from tests.oned.processes.waiting import running, within

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]


def suffer(zone, trouble, names=None):
    for name in names or zone.names:
        zone.machines[name].suffer(trouble)


async def call(zone, server, method, *parameters):
    def send():
        with xmlrpc.client.ServerProxy(zone.endpoints()[server]) as proxy:
            return getattr(proxy, f"one.{method}")(zone.session, *parameters)[:2]

    return await asyncio.to_thread(send)


async def write(zone, server, note="x"):
    return await call(zone, server, "cluster.update", 0, f'NOTE="{note}"', 1)


async def wait_until_listed(zone, server, problem, seconds, *, is_listed=True):
    async def is_reached():
        await asyncio.sleep(0.2)
        names = {listed["name"] for listed in (await zone.status(server))["problems"]}
        return (problem in names) == is_listed

    await within(seconds, is_reached)


@pytest.mark.parametrize("slow_ms", [900, 3000])
async def test_equally_slow_disks_fail_no_call_and_cause_no_election(tmp_path, slow_ms):
    async def keep_writing(server):
        while not ended.is_set():
            assert await write(zone, server, server) == [True, 0]
            assert (await call(zone, server, "cluster.info", 0))[0]

    async with running(tmp_path, 3) as zone:
        ended, before = asyncio.Event(), (await zone.leader(), await zone.term())
        async with asyncio.TaskGroup() as writers:
            for server in zone.names:
                writers.create_task(keep_writing(server))
            await asyncio.sleep(1)
            suffer(zone, Trouble(slow_ms=slow_ms))
            await wait_until_listed(zone, before[0], "disks_slow", 30)
            await asyncio.sleep(10)
            suffer(zone, Trouble())
            await wait_until_listed(zone, before[0], "disks_slow", 30, is_listed=False)
            ended.set()
        assert (await zone.leader(), await zone.term()) == before


async def test_slow_servers_switch_over_elect_and_start(tmp_path):
    async with running(tmp_path, 3) as zone:
        first = await zone.leader()
        second = next(name for name in zone.names if name != first)
        suffer(zone, Trouble(slow_ms=3000))
        assert await write(zone, first) == [True, 0]
        successor = (await zone.status(second))["server_id"]
        await asyncio.sleep(1)
        assert await call(zone, first, "zone.transferleader", 0, successor) == [True, successor]
        assert await write(zone, first, "after the switchover") == [True, 0]

        await zone.kill(second)
        await within(30, zone.leader)
        assert await write(zone, first, "after the failover") == [True, 0]

        await asyncio.gather(*(zone.kill(name) for name in zone.names if name != second))
        await asyncio.gather(*map(zone.start, zone.names))
        await within(120, zone.leader)
        assert await write(zone, first, "after the cold start") == [True, 0]


async def test_a_checkpoint_on_slow_disks_causes_no_election(tmp_path):
    async with running(tmp_path, 3) as zone:
        leader, term = await zone.leader(), await zone.term()
        size = zone.database(leader).stat().st_size
        suffer(zone, Trouble(slow_ms=2200))
        for number in range(10):
            text = f'NAME="large-{number}"\nTEXT="{"x" * 600_000}"'
            assert (await call(zone, leader, "document.allocate", text, 7))[0]
            await asyncio.sleep(5 if number > 5 else 0)
        assert zone.database(leader).stat().st_size > size
        assert (await zone.leader(), await zone.term()) == (leader, term)


@pytest.mark.parametrize("healthy", ["nobody", "the leader", "a follower"])
async def test_a_stuck_majority_keeps_its_leader_and_reports_the_stall(tmp_path, healthy):
    async with running(tmp_path, 3) as zone:
        leader, term = await zone.leader(), await zone.term()
        follower = next(name for name in zone.names if name != leader)
        spared = {"the leader": leader, "a follower": follower}.get(healthy)
        suffer(zone, Trouble(stuck=True), [name for name in zone.names if name != spared])
        waiting = asyncio.create_task(write(zone, leader, "waits"))
        await wait_until_listed(zone, follower, "writes_stalled", 15)
        await asyncio.sleep(REFUSE_SECONDS - 7)
        is_accepted, reason = await write(zone, leader, "refused")
        assert not is_accepted
        assert "disks do not answer" in reason
        assert (await call(zone, leader, "cluster.info", 0))[0]
        assert (await zone.leader(), await zone.term()) == (leader, term)

        suffer(zone, Trouble())
        assert await waiting == [True, 0]
        await wait_until_listed(zone, follower, "writes_stalled", 10, is_listed=False)
        assert "waits" in (await call(zone, follower, "cluster.info", 0))[1]


@pytest.mark.parametrize("trouble", [Trouble(broken=True), Trouble(full=True)], ids=["EIO", "full"])
async def test_failing_disks_are_reported_before_and_after_a_write(tmp_path, trouble):
    async def lists_agree():
        statuses = list((await zone.statuses()).values())
        return all(
            status["database"] != "ok" and status["problems"] == statuses[0]["problems"]
            for status in statuses
        )

    async with running(tmp_path, 3) as zone:
        leader = await zone.leader()
        await zone.converged()
        suffer(zone, trouble)
        await wait_until_listed(zone, leader, "no_quorum", 15)
        assert not (await write(zone, leader))[0]
        await within(15, lists_agree)
        suffer(zone, Trouble())
        await wait_until_listed(zone, leader, "database", 15, is_listed=False)
