"""A zone of real servers with VMs, whose clocks a test can set."""

import asyncio
import contextlib
import os
import subprocess
import sys
import time
from pathlib import Path

import aiohttp
from lxml import etree

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from tests.oned.node.zone_with_api import Client
from tests.oned.processes.waiting import within

DAY, GENEROUS_SECONDS = 86400, 60.0
RUNNING, DONE = "3", "6"
DAILY = "ACTION=snapshot-create, ARGS=daily, TIME=+3600, REPEAT=3, DAYS=24"


class Cloud:
    """A zone with a VM that has ended, and one that is to end in 30 days."""

    def __init__(self, zone, http):
        self.zone, self.http = zone, http
        self.client = Client(http, zone.endpoints()["server-0"], session=zone.session)

    async def call(self, method, *arguments):
        outcome, answer = await self.client.call(f"one.{method}", *arguments)
        assert outcome == "ok", answer
        return answer

    async def fill(self):
        await self.call("host.allocate", "node", "dummy", "dummy", 0)
        self.rented = await self.start("ACTION=terminate-hard, TIME=+2592000")
        self.ended = await self.start("ACTION=terminate-hard, TIME=+1")
        await self.until(self.ended, "STATE", DONE)
        await self.until(self.rented, "STATE", RUNNING)

    async def start(self, action):
        return await self.call("vm.allocate", f"CPU=0.1 MEMORY=64 SCHED_ACTION=[{action}]", False)

    async def shown(self, vm, path):
        return etree.fromstring(await self.call("vm.info", vm)).findtext(path)

    async def until(self, vm, path, wanted):
        async def is_reached():
            found = await self.shown(vm, path)
            return wanted(int(found)) if callable(wanted) else found == wanted

        await within(GENEROUS_SECONDS, is_reached)

    async def is_unharmed(self):
        records = etree.fromstring(await self.call("vmpool.accounting", -2, -1, -1))
        is_billed = str(self.ended) in [each.findtext("OID") for each in records]
        return is_billed and await self.shown(self.rented, "STATE") == RUNNING

    async def set_clock(self, days, *, is_noticed, name="server-0", is_stopped=False):
        if is_stopped:
            await self.zone.stop(name)
        self.zone.machines[name].suffer(Trouble(ahead_seconds=days * DAY))
        await self.zone.start(name)

        async def has_noticed():
            status = await self.zone.status(name)
            if not status or not await self.zone.leader():
                return False
            names = [it["name"] for it in status["problems"] if it["name"].startswith("clock")]
            # A lone server's clock is the zone's, so its leap is the zone's problem.
            expected = "clock_held" if len(self.zone.machines) == 1 else "clock"
            return names == [expected] * is_noticed

        await within(GENEROUS_SECONDS, has_noticed)

    async def days_ahead(self, name="server-0"):
        return round(((await self.zone.status(name))["time"] - time.time()) / DAY)

    async def command(self, program, *words):
        server = self.zone.local.servers["server-0"]
        names = {"ONE_XMLRPC": server.endpoint, "ONE_AUTH": str(self.zone.local.auth_file)}
        return await asyncio.to_thread(
            subprocess.run,
            [Path(sys.executable).with_name(program), *words],
            env=os.environ | names,
            capture_output=True,
            text=True,
            check=False,
        )


@contextlib.asynccontextmanager
async def running(directory, servers):
    def configure(local):
        (directory / "archive").mkdir()
        for server in local.servers.values():
            with server.config.path.open("a") as file:
                file.write("\nRETENTION = [ ACCOUNTING_DAYS = 365, DONE_VM_DAYS = 30 ]\n")
                file.write(f'ARCHIVE = [ LOCATION = "{directory}/archive", INTERVAL = 1 ]\n')

    zone = Zone(directory / "zone")
    try:
        await zone.found(servers, configure)
        async with aiohttp.ClientSession() as http:
            cloud = Cloud(zone, http)
            await cloud.fill()
            yield cloud
    finally:
        await zone.close()
