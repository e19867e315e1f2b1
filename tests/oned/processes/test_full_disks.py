"""Real servers on small file systems, which another program fills.

``FULL_DISK_SECONDS`` says how long they stay full.
"""

import asyncio
import os
import re
import subprocess
import sys
import xmlrpc.client
from contextlib import ExitStack, asynccontextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from lab.zonelab.zone import Zone
from tests.oned.processes.waiting import within

SECONDS = float(os.environ.get("FULL_DISK_SECONDS", "15"))
TEXT = "x" * 300_000
OF_A_BUSY_MACHINE = {"cpu", "disk_speed", "disks_slow", "flapping"}

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(240 + SECONDS),
    pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root"),
]


@asynccontextmanager
async def on_small_disks(directory, servers):
    def mount(local):
        for server in local.servers.values():
            var = server.directory / "var"
            kept = var.rename(var.with_name("kept"))
            var.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "none", var], check=True)
            mounts.callback(subprocess.run, ["umount", "--lazy", var], check=True)
            subprocess.run(["cp", "-a", f"{kept}/.", var], check=True)

    zone = Zone(directory)
    with ExitStack() as mounts:
        try:
            await zone.found(servers, mount)
            yield zone
        finally:
            await zone.close()


def filler(zone, name) -> Path:
    return zone.database(name).with_name("filler")


def fill(zone, *names):
    for name in names:
        with suppress(OSError), filler(zone, name).open("ab", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))


async def call(zone, server, method, *parameters, session=None):
    def send():
        with xmlrpc.client.ServerProxy(zone.endpoints()[server]) as proxy:
            return getattr(proxy, f"one.{method}")(session or zone.session, *parameters)[:2]

    return await asyncio.to_thread(send)


async def check(zone, server):
    variables = {"ONE_XMLRPC": zone.endpoints()[server], "ONE_AUTH": str(zone.local.auth_file)}
    command = [Path(sys.executable).with_name("onezone"), "check"]
    options = {"env": os.environ | variables, "capture_output": True, "text": True}
    ended = await asyncio.to_thread(subprocess.run, command, **options)
    return ended.returncode, ended.stdout + ended.stderr


class Writes:
    """Large documents, and which of them were acknowledged."""

    def __init__(self, zone):
        self._zone, self._numbers, self.acknowledged = zone, count(), set()

    async def one(self, server, text=TEXT):
        name = f"document-{next(self._numbers)}"
        template = f'NAME="{name}"\nTEXT="{text}"'
        is_done, answer = await call(self._zone, server, "document.allocate", template, 7)
        if is_done:
            self.acknowledged.add(answer)
        return answer

    async def until_full(self, *names):
        async def are_full():
            await self.one(names[0])
            statuses = await self._zone.statuses()
            return sum(statuses[name]["database"] == "full" for name in names) > len(names) // 2

        await asyncio.to_thread(fill, self._zone, *names)  # The loop carries the peers' traffic.
        await within(90, are_full)

    async def heal(self):
        async def is_accepted():
            with suppress(ConnectionError):  # A server that started read-only starts again.
                return {type(await self.one(name, "x")) for name in zone.names} == {int}
            return False

        zone = self._zone
        for name in zone.names:
            filler(zone, name).unlink(missing_ok=True)
        await within(60, is_accepted)
        assert await zone.is_whole(30)
        for oid in sorted(self.acknowledged):
            assert (await call(zone, zone.names[0], "document.info", oid))[0]


async def test_full_disks_stop_writes_and_nothing_else(tmp_path):
    async def keep_reading(server):
        while not ended.is_set():
            for method, *parameters in (("cluster.info", 0), ("vmpool.info", -2, -1, -1, -1)):
                is_done, answer = await call(zone, server, method, *parameters)
                assert is_done, f"{server}: {answer}"
            await asyncio.sleep(0.02)

    async def keep_writing(server):
        while not ended.is_set():
            await writes.one(server, "x" * 2000)
            await asyncio.sleep(0.1)

    async with on_small_disks(tmp_path, 3) as zone:
        ended, writes, processes = asyncio.Event(), Writes(zone), zone.processes()
        first = zone.names[0]
        assert (await call(zone, first, "user.allocate", "ada", "a-secret", "", []))[0]
        async with asyncio.TaskGroup() as clients:
            for name in zone.names:
                clients.create_task(keep_reading(name))
                clients.create_task(keep_writing(name))
            await writes.until_full(*zone.names)
            await asyncio.sleep(SECONDS)
            for name in zone.names:
                assert (await call(zone, name, "user.info", -1, session="ada:a-secret"))[0]
                code, printed = await check(zone, name)
                assert (code, "full" in printed) == (1, True), printed
                assert "database, which is full" in await writes.one(name)
            await writes.heal()
            ended.set()
        assert zone.processes() == processes


async def test_full_disks_are_listed_once_also_after_a_restart(tmp_path):
    async def lists_only_the_causes():
        _, printed = await check(zone, zone.names[0])
        found = re.findall(r"(?:critical|degraded): .*\[(\w+)\]", printed)
        return (
            [it for it in found if it not in OF_A_BUSY_MACHINE] == [*["database"] * 3, "no_quorum"]
            and "[vm_unplaced]" in printed  # Problems that the tables show stay listed.
            and not re.search("Bring back|Start it|again", printed)
        )

    async def lists_the_vm():
        return "[vm_unplaced]" in (await check(zone, zone.names[0]))[1]

    async with on_small_disks(tmp_path, 3) as zone:
        writes = Writes(zone)
        assert (await call(zone, zone.names[0], "vm.allocate", "CPU=1 MEMORY=64", False))[0]
        await within(60, lists_the_vm)
        await writes.until_full(*zone.names)
        await within(30, lists_only_the_causes)
        for name in zone.names:
            await zone.kill(name)
        fill(zone, *zone.names)
        for name in zone.names:
            await zone.start(name)
        await within(30, lists_only_the_causes)
        await writes.heal()


@pytest.mark.parametrize("end", ["stop", "kill"])
async def test_a_server_starts_on_a_full_disk_and_heals(tmp_path, end):
    async def is_full():
        return ((await zone.status(name)) or {}).get("database") == "full"

    async with on_small_disks(tmp_path, 1) as zone:
        (name,), writes = zone.names, Writes(zone)
        await writes.one(name)
        if end == "kill":
            await writes.until_full(name)
        await getattr(zone, end)(name)
        fill(zone, name)
        await zone.start(name)
        await within(30, is_full)
        assert (await call(zone, name, "document.info", max(writes.acknowledged)))[0]
        code, printed = await check(zone, name)
        assert (code, "full" in printed) == (1, True), printed
        await writes.heal()


async def test_a_former_leader_with_a_full_disk_passes_calls_to_its_successor(tmp_path):
    async def is_forwarded():
        return isinstance(await writes.one(name, "x"), int)

    async with on_small_disks(tmp_path, 3) as zone:
        name, writes = await zone.leader(), Writes(zone)
        await writes.until_full(name)
        await within(15, is_forwarded)
        assert (await call(zone, name, "document.info", max(writes.acknowledged)))[0]
        await writes.heal()
