"""Real servers whose clocks jump. Nothing is deleted early, and nothing stays in the future."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import aiohttp
import pytest
from lxml import etree

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from oned.controller import retention
from oned.storage.archive.files import Archive
from tests.oned.node.zone_with_api import Client
from tests.oned.processes.waiting import within

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]

DAY, GENEROUS_SECONDS = 86400, 60.0
RUNNING, DONE = "3", "6"
DAILY = "ACTION=snapshot-create, ARGS=daily, TIME=+3600, REPEAT=3, DAYS=24"


class Cloud:
    """A zone with a VM that has ended, and one that is to end in 30 days."""

    def __init__(self, zone, http):
        self.zone = zone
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

    async def set_clock(self, days, *, is_impaired, name="server-0", is_stopped=False):
        if is_stopped:
            await self.zone.stop(name)
        self.zone.machines[name].suffer(Trouble(ahead_seconds=days * DAY))
        await self.zone.start(name)

        async def has_noticed():
            status = await self.zone.status(name)
            if not status or not await self.zone.leader():
                return False
            own = next(it for it in status["fitness"]["servers"] if it["name"] == name)
            return ("clock" in [it["name"] for it in own["impairments"]]) == is_impaired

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


async def test_a_lone_server_follows_a_week_s_stop_but_no_jump(tmp_path):
    async with running(tmp_path, 1) as cloud:
        for days in (400, -400):
            await cloud.set_clock(days, is_impaired=True)
            assert await cloud.days_ahead() == 0
            await cloud.set_clock(0, is_impaired=False)

        await cloud.set_clock(400, is_impaired=True, is_stopped=True)
        await asyncio.sleep(retention.FIRST_SECONDS + 2)
        assert "onezone clock-accept" in (await cloud.command("onezone", "check")).stdout
        assert await cloud.is_unharmed()
        await cloud.set_clock(0, is_impaired=False)

        short = await cloud.start("ACTION=terminate-hard, TIME=+259200")
        await cloud.set_clock(7, is_impaired=False, is_stopped=True)
        await cloud.until(short, "STATE", DONE)
        assert await cloud.is_unharmed()


async def test_what_an_accepted_jump_has_left_in_the_future_comes_back(tmp_path):
    async with running(tmp_path, 1) as cloud:
        daily, time_path = await cloud.start(DAILY), "TEMPLATE/SCHED_ACTION/TIME"
        first = await cloud.shown(daily, time_path)
        await cloud.set_clock(400, is_impaired=True)
        accepted = await cloud.command("onezone", "clock-accept")
        assert (accepted.returncode, accepted.stderr) == (0, "")
        await cloud.until(cloud.rented, "STATE", DONE)
        await cloud.until(daily, time_path, lambda at: at > time.time() + 399 * DAY)
        await cloud.call("zone.purge", "accounting", "0", str(2**32), "", -1)

        await cloud.set_clock(0, is_impaired=False)
        await cloud.until(daily, time_path, first)
        await cloud.call("vmpool.calculateshowback", -1, -1, -1, -1)
        assert f"<VMID>{daily}<" in await cloud.call("vmpool.showback", -2, -1, -1, -1, -1)
        await cloud.call("zone.acceptclock", 0)
        await cloud.until(cloud.rented, "ETIME", lambda at: at <= time.time())


async def test_a_kept_leader_with_a_wrong_clock_goes_by_the_majority_s(tmp_path):
    async with running(tmp_path, 3) as cloud:
        await cloud.set_clock(400, is_impaired=True, name="server-2")
        assert await cloud.call("zone.transferleader", 0, 2, "clock") == 2
        token = await cloud.call("user.login", "oneadmin", "", 3600, -1)
        short = await cloud.start("ACTION=terminate-hard, TIME=+2")
        await cloud.until(short, "STATE", DONE)
        await asyncio.sleep(retention.FIRST_SECONDS)

        assert await cloud.zone.leader() == "server-2"
        assert await cloud.is_unharmed()
        assert abs(int(await cloud.shown(short, "ETIME")) - time.time()) < 300
        user = etree.fromstring(await cloud.call("user.info", 0))
        expires = user.findtext(f"LOGIN_TOKEN[TOKEN='{token}']/EXPIRATION_TIME")
        assert abs(int(expires) - 3600 - time.time()) < 300
        (history,) = Archive(str(tmp_path / "archive")).histories()
        assert abs(history.until_us / 1e6 - time.time()) < 300
        outcome, text = await cloud.client.call("one.zone.acceptclock", 0)
        assert (outcome, "Most servers have another time" in text) == ("refused", True)

        await cloud.zone.stop("server-1")  # the two that are left disagree

        async def has_no_majority():
            return "no majority" in str((await cloud.zone.status("server-2"))["fitness"])

        await within(GENEROUS_SECONDS, has_no_majority)
        assert await cloud.days_ahead("server-2") == 0
        assert await cloud.is_unharmed()
