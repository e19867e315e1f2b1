"""``onezone check``, ``show``, and the commands that keep and release a leader, in real zones."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
import time
import xmlrpc.client
from pathlib import Path

import pytest

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(400),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]

SECONDS = 45
OF_A_BUSY_MACHINE = {"cpu", "disk_speed", "disk_space"}
UNRELATED = OF_A_BUSY_MACHINE | {"recovery_key"}


def command(endpoint, auth_file, *words, program="onezone"):
    return subprocess.run(
        [Path(sys.executable).with_name(program), *words, "--endpoint", endpoint],
        env=os.environ | {"ONE_AUTH": str(auth_file)},
        capture_output=True,
        text=True,
        check=False,
    )


def findings(done):
    found = json.loads(done.stdout)["ZONE_CHECK"]["FINDINGS"].get("FINDING", [])
    return {(it["SERVER"], it["NAME"]) for it in found if it["NAME"] not in UNRELATED}


@pytest.fixture
async def zone(tmp_path):
    zone = Zone(tmp_path)
    try:
        await zone.found(3)
        yield zone
    finally:
        await zone.close()


async def test_an_administrator_finds_keeps_and_releases_an_impaired_leader(zone):
    async def run(*words, **options):
        endpoint = zone.endpoints()["server-1"]
        return await asyncio.to_thread(command, endpoint, zone.local.auth_file, *words, **options)

    async def until_found(*expected):
        end = time.monotonic() + SECONDS
        while (found := findings(done := await run("check", "--json"))) != set(expected):
            assert time.monotonic() < end, found
        return done

    await until_found()
    zone.machines["server-2"].suffer(Trouble(ahead_seconds=4000))
    clock = ("server-2", "clock")
    assert (await until_found(clock)).returncode == 1

    done = await run("server-promote", "0", "server-2", "--despite", "all")
    assert done.returncode == 0, done.stderr
    await until_found(clock, ("server-2", "kept"), ("server-2", "stays"))
    shown = (await run("show", "0")).stdout
    assert "clock       degraded has a clock that is 67 minutes ahead" in shown
    assert "server-2 is impaired, but still leads: an administrator keeps it" in shown

    assert (await run("server-release", "0")).returncode == 0
    await until_found(clock)
    assert await zone.leader() != "server-2"

    await run("create", "bob", "a-long-password", program="oneuser")
    done = await run("check", "--user", "bob", "--password", "a-long-password")
    assert (done.returncode, done.stdout) == (255, "")
    assert "needs the right ADMIN" in done.stderr

    await zone.kill("server-0")
    await zone.kill("server-2")
    await until_found(("server-0", "unreachable"), ("server-2", "unreachable"), ("", "no_quorum"))


async def test_a_first_server_that_takes_another_name_has_its_quorum(tmp_path):
    zone = Zone(tmp_path)
    try:
        await zone.found(1)
        endpoint = zone.endpoints()["server-0"]
        session = zone.local.auth_file.read_text().strip()
        server = f'SERVER=[NAME=renamed, ENDPOINT="{endpoint}", SELF=YES]'
        with xmlrpc.client.ServerProxy(endpoint) as api:
            assert (await asyncio.to_thread(api.one.zone.addserver, session, 0, server))[0]
        await asyncio.sleep(2)
        words = ("check", "--json", "--all")
        done = await asyncio.to_thread(command, endpoint, zone.local.auth_file, *words)
        assert findings(done) == {("", "size")}
        (only,) = json.loads(done.stdout)["ZONE_CHECK"]["SERVERS"]["SERVER"]
        assert (only["VOTER"], only["LEADS"]) == ("1", "1")
    finally:
        await zone.close()
