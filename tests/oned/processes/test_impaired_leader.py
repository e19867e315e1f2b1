"""Real servers whose leader limps or has a slow disk, under clients that call every server."""

import asyncio
import contextlib
import itertools
import shutil
import signal

import aiohttp
import pytest

from lab.zonelab.trouble import Trouble
from tests.oned.node.zone_with_api import Client
from tests.oned.processes.waiting import running, within

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(240),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]

GENEROUS_SECONDS = 40.0
"""``make bench WHAT=outages`` measures how long it takes."""


@contextlib.asynccontextmanager
async def meanwhile(*work):
    tasks = [asyncio.create_task(each) for each in work]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        for ended in await asyncio.gather(*tasks, return_exceptions=True):
            assert isinstance(ended, asyncio.CancelledError), ended


async def limp(zone, name):
    try:
        while True:
            zone.signal(name, signal.SIGSTOP)
            await asyncio.sleep(0.54)
            zone.signal(name, signal.SIGCONT)
            await asyncio.sleep(0.06)
    finally:
        zone.signal(name, signal.SIGCONT)


async def slow_disk(zone, name):
    zone.machines[name].suffer(Trouble(slow_ms=400))
    try:
        await asyncio.Event().wait()
    finally:
        zone.machines[name].suffer(Trouble())


async def write(client, outcomes):
    for number in itertools.count():
        outcomes.append(await client.call("one.document.allocate", f"NAME=d{number}", 7))
        await asyncio.sleep(0.02)


async def fitness(zone, asked, name):
    """What one server knows of another."""
    servers = (await zone.status(asked))["fitness"]["servers"]
    return next(each for each in servers if each["name"] == name)


@pytest.mark.alone
@pytest.mark.parametrize(("fault", "impairment"), [(limp, "cpu"), (slow_disk, "disk_speed")])
async def test_it_hands_over_and_no_call_fails(tmp_path, fault, impairment):
    async with running(tmp_path, 3) as zone, aiohttp.ClientSession() as http:
        first, outcomes = await zone.leader(), []
        clients = [Client(http, url, session=zone.session) for url in zone.endpoints().values()]
        other = next(name for name in zone.names if name != first)

        async def has_moved():
            return (await zone.status(other))["leader_id"] not in (-1, zone.names.index(first))

        async def all_write_again():
            return len(outcomes) > before + 40

        async with meanwhile(fault(zone, first), *(write(it, outcomes) for it in clients * 3)):
            await within(GENEROUS_SECONDS, has_moved)
            seen, before = await fitness(zone, other, first), len(outcomes)
            await within(GENEROUS_SECONDS, all_write_again)
            await asyncio.sleep(1.5)  # for the answers of the former leader
        assert impairment in [each["name"] for each in seen["impairments"]]
        assert (await zone.status(other))["fitness"]["recent_transfers"] == 1
        assert [each for each in outcomes if each[0] != "ok"] == []


async def test_a_leader_whose_database_is_deleted_hands_over(tmp_path):
    async with running(tmp_path, 3) as zone:
        first = await zone.leader()
        zone.database(first).unlink()

        async def has_moved():
            return await zone.leader() not in (None, first)

        await within(GENEROUS_SECONDS, has_moved)
        found = (await fitness(zone, first, first))["impairments"]
        assert "database" in [each["name"] for each in found]


async def test_a_lone_server_refuses_writes_until_its_database_file_is_back(tmp_path):
    async with running(tmp_path, 1) as zone, aiohttp.ClientSession() as http:
        client = Client(http, zone.endpoints()["server-0"], session=zone.session)

        async def refuses():
            _, answer = await client.call("one.document.allocate", "NAME=d", 7)
            return "the database file is gone" in str(answer)

        async def accepts():
            return (await client.call("one.document.allocate", "NAME=d", 7))[0] == "ok"

        moved = zone.database("server-0").rename(tmp_path / "moved")
        await within(GENEROUS_SECONDS, refuses)
        moved.rename(zone.database("server-0"))
        await within(GENEROUS_SECONDS, accepts)


async def test_a_full_disk_is_named_to_whoever_checks_through_that_server(tmp_path):
    async with running(tmp_path, 1) as zone, aiohttp.ClientSession() as http:
        client = Client(http, zone.endpoints()["server-0"], session=zone.session)
        assert (await client.call("one.zone.raftstatus"))[0] == "ok"
        zone.machines["server-0"].suffer(Trouble(full=True))
        await client.call("one.document.allocate", "NAME=d", 7)

        async def is_named():
            outcome, text = await client.call("one.zone.fitness", 0)
            return outcome == "ok" and "cannot write its database, which is full" in text

        await within(GENEROUS_SECONDS, is_named)


async def test_a_leader_that_is_chosen_despite_its_impairment_stays_until_released(tmp_path):
    async with running(tmp_path, 3) as zone, aiohttp.ClientSession() as http:
        client = Client(http, zone.endpoints()["server-0"], session=zone.session)
        zone.machines["server-2"].suffer(Trouble(ahead_seconds=600))

        async def is_impaired():
            return (await fitness(zone, "server-0", "server-2"))["state"] == "impaired"

        async def names_the_typo():
            outcome, text = await client.call("one.zone.transferleader", 0, 2, "clocks")
            assert (outcome, await zone.leader()) == ("refused", "server-1")
            return "No impairment is called clocks" in text

        async def says_why():
            return "administrator" in (await zone.status("server-0"))["fitness"]["leader_stays"]

        async def has_moved():
            return await zone.leader() not in (None, "server-2")

        await within(GENEROUS_SECONDS, is_impaired)
        assert await client.call("one.zone.transferleader", 0, -1) == ("ok", 1)
        # Until server-2 has answered the new leader, the call is refused for that reason.
        await within(GENEROUS_SECONDS, names_the_typo)

        assert await client.call("one.zone.transferleader", 0, 2, "Clock, cpu") == ("ok", 2)
        await within(GENEROUS_SECONDS, says_why)
        await asyncio.sleep(4)  # longer than a transfer is put off
        assert await zone.leader() == "server-2"
        _, document = await client.call("one.zone.fitness", 0)
        assert "<LEADS>1</LEADS><STATE>impaired</STATE><DESPITE>clock,cpu</DESPITE>" in document

        assert await client.call("one.zone.releaseleader", 0) == ("ok", 0)
        await within(GENEROUS_SECONDS, has_moved)
