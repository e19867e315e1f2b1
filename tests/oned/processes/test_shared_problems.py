"""The check, /status, the metric and the console show one list, on each server of a real zone."""

import asyncio
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

import aiohttp
import pytest
from prometheus_client.parser import text_string_to_metric_families

from lab.zonelab.zone import Zone
from oned.cli.client import Client
from tests.oned.console.browser import Browser

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

SECONDS = 60
OF_A_BUSY_MACHINE = {"cpu", "disk_speed", "disk_space", "disks_slow", "flapping"}


@pytest.fixture
async def zone(tmp_path):
    zone = Zone(tmp_path)
    try:
        await zone.found(3)
        yield zone
    finally:
        await zone.close()


async def lists_of(zone, name):
    """Return the names of the problems in each of a server's four displays."""
    endpoint = zone.endpoints()[name]
    command = [Path(sys.executable).with_name("onezone"), "check", "-j", "--endpoint", endpoint]
    environment = os.environ | {"ONE_AUTH": str(zone.local.auth_file)}
    check = await asyncio.to_thread(subprocess.run, command, env=environment, capture_output=True)
    assert check.stdout, check.stderr
    findings = json.loads(check.stdout)["ZONE_CHECK"]["FINDINGS"].get("FINDING", [])
    admin = zone.local.servers[name].admin_endpoint
    async with aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar()) as http:
        status = await (await http.get(f"{admin}/status")).text()
        metrics = await (await http.get(f"{admin}/metrics")).text()
        browser = Browser(http, urlsplit(endpoint).port)
        await browser.log_in(*zone.session.split(":", 1))
        health = (await browser.view(view="health"))["data"]
    assert "payroll" not in status + metrics
    families = {family.name: family for family in text_string_to_metric_families(metrics)}
    series = {sample.labels["name"] for sample in families["oned_problem"].samples if sample.value}
    displays = (
        {finding["NAME"] for finding in findings},
        {problem["name"] for problem in json.loads(status)["problems"]},
        series,
        {problem["name"] for problem in health["problems"] + health["notices"]},
    )
    return [names - OF_A_BUSY_MACHINE for names in displays]


async def test_the_list_is_the_same_everywhere_and_survives_the_leader(zone):
    running = list(zone.endpoints())

    async def call(method, *arguments):
        client = Client(zone.endpoints()[running[0]], zone.session)
        return await asyncio.to_thread(client.call, f"one.{method}", *arguments)

    async def wait_for(*expected):
        deadline = time.monotonic() + SECONDS
        for name in running:
            while (shown := await lists_of(zone, name)) != [set(expected)] * 4:
                assert time.monotonic() < deadline, (name, shown)

    async def kill_leader():
        running.remove(leader := await zone.leader())
        await zone.kill(leader)

    await call("vn.allocate", "NAME=payroll VN_MAD=bridge AR=[TYPE=IP4,IP=10.0.0.1,SIZE=1]", -1)
    vm = await call("vm.allocate", "NAME=payroll CPU=1 MEMORY=64", True)
    await wait_for()
    await call("vn.hold", 0, "LEASES=[IP=10.0.0.1]")
    await call("vm.schedadd", vm, 'SCHED_ACTION=[ACTION=backup, ARGS="100", TIME=+1]')
    await wait_for("network_full", "vm_backups")

    await kill_leader()
    await wait_for("network_full", "vm_backups", "unreachable", "quorum")
    await call("vn.release", 0, "LEASES=[IP=10.0.0.1]")
    await call("zone.enable", 0, False)
    await wait_for("zone_disabled", "vm_backups", "unreachable", "quorum")

    await kill_leader()
    await zone.kill(running[0])
    await zone.start(running[0])
    async with asyncio.timeout(SECONDS):
        while not await zone.status(running[0]):
            await asyncio.sleep(0.2)
    await wait_for("zone_disabled", "vm_backups", "unreachable", "no_quorum")
