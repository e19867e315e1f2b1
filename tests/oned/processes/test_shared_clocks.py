"""Real servers whose clocks are wrong together."""

import asyncio
import shutil
import time

import pytest
from lxml import etree

from lab.zonelab.trouble import Trouble
from oned.controller import leap_recorder, retention
from tests.oned.node.zone_with_api import Client
from tests.oned.processes.clocked_cloud import DAY, DONE, GENEROUS_SECONDS, RUNNING, running
from tests.oned.processes.waiting import within

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(400),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]

SNAPSHOT = "ACTION=snapshot-create, ARGS=planned, TIME=+3600"
LAST_RUN, NEXT_RUN = "TEMPLATE/SCHED_ACTION/DONE", "TEMPLATE/SCHED_ACTION/TIME"


async def set_clocks(cloud, seconds, *, is_held, is_stopped=False):
    zone = cloud.zone
    if is_stopped:
        await asyncio.gather(*map(zone.stop, zone.machines))
    for machine in zone.machines.values():
        machine.suffer(Trouble(ahead_seconds=seconds))
    await asyncio.gather(*map(zone.start, zone.machines))

    async def have_noticed():
        for name in zone.machines:
            status = await zone.status(name)
            names = {problem["name"] for problem in status["problems"]} if status else {"no_leader"}
            if "no_leader" in names or ("clock_held" in names) != is_held:
                return False
        return bool(await zone.leader())

    await within(GENEROUS_SECONDS, have_noticed)


async def hours(cloud, vm):
    await cloud.call("vmpool.calculateshowback", -1, -1, -1, -1)
    bills = etree.fromstring(await cloud.call("vmpool.showback", -2, -1, -1, -1, -1))
    return round(sum(map(float, bills.xpath(f"SHOWBACK[VMID={vm}]/HOURS/text()"))))


async def logs_in(cloud, token):
    client = Client(cloud.http, cloud.zone.endpoints()["server-0"], session=f"oneadmin:{token}")
    return (await client.call("one.user.info", 0))[0] == "ok"


async def test_a_long_stop_is_one_problem_and_no_server_needs_repair(tmp_path):
    async with running(tmp_path, 3) as cloud:
        await set_clocks(cloud, 21 * DAY, is_held=True, is_stopped=True)
        await asyncio.sleep(3)
        printed = (await cloud.command("onezone", "check")).stdout
        assert printed.count("[clock_held]") == 1
        assert not [word for word in ("[clock]", "[stays]", "critical") if word in printed]


@pytest.mark.parametrize("servers", [1, 3])
async def test_leaps_destroy_nothing_and_leave_nothing_behind(tmp_path, servers):
    async with running(tmp_path, servers) as cloud:
        single = await cloud.start(SNAPSHOT)
        series = await cloud.start(f"{SNAPSHOT}, REPEAT=3, DAYS=24, END_TYPE=1, END_VALUE=3")
        planned = await cloud.shown(series, NEXT_RUN)
        expired = await cloud.call("user.login", "oneadmin", "", 1, -1)
        await asyncio.sleep(2)
        tokens, vms = [], [cloud.rented]
        for seconds in (-300, -20 * DAY, 400 * DAY):
            await set_clocks(cloud, seconds, is_held=abs(seconds) > DAY)
            vms.append(await cloud.start("ACTION=poweroff, TIME=+3600"))
            await cloud.until(vms[-1], "LCM_STATE", RUNNING)
            tokens.append(await cloud.call("user.login", "oneadmin", "", 250, -1))
            assert await logs_in(cloud, tokens[-1])
            assert not await logs_in(cloud, expired)
        for vm in (single, series):
            await cloud.until(vm, LAST_RUN, lambda at: at > 0)
        await cloud.call("vm.action", "terminate-hard", vms[1])
        await asyncio.sleep(retention.FIRST_SECONDS + 2)
        assert await cloud.is_unharmed()
        assert await cloud.shown(vms[2], "STATE") == RUNNING

        await set_clocks(cloud, 0, is_held=False)
        await cloud.until(single, LAST_RUN, "-1")
        await cloud.until(series, NEXT_RUN, planned)
        assert await cloud.shown(series, "TEMPLATE/SCHED_ACTION/END_VALUE") == "3"
        assert [await hours(cloud, vm) for vm in vms] == [0] * 4
        assert all([await logs_in(cloud, token) for token in tokens])
        user = etree.fromstring(await cloud.call("user.info", 0))
        assert max(map(int, user.xpath("//EXPIRATION_TIME/text()"))) < time.time() + 300
        await cloud.until(await cloud.start("ACTION=terminate-hard, TIME=+1"), "STATE", DONE)


async def test_after_a_month_s_stop_only_what_deletes_waits(tmp_path):
    async with running(tmp_path, 3) as cloud:
        old = await cloud.start(SNAPSHOT)
        await cloud.until(old, "LCM_STATE", RUNNING)
        await set_clocks(cloud, 35 * DAY, is_held=True, is_stopped=True)
        await cloud.until(old, LAST_RUN, lambda at: at > 0)
        new, brief = [await cloud.start("ACTION=terminate-hard, TIME=+3600") for _ in range(2)]
        await cloud.until(brief, "LCM_STATE", RUNNING)
        await cloud.call("vm.action", "terminate-hard", brief)
        await asyncio.sleep(retention.FIRST_SECONDS + 2)
        assert await cloud.is_unharmed()
        assert "onezone clock-accept" in (await cloud.command("onezone", "check")).stdout

        await cloud.call("zone.acceptclock", 0)
        await cloud.until(cloud.rented, "STATE", DONE)

        async def is_purged():
            return (await cloud.client.call("one.vm.info", cloud.ended))[0] == "refused"

        await within(GENEROUS_SECONDS, is_purged)
        await asyncio.sleep(2 * leap_recorder.INTERVAL_SECONDS)
        await set_clocks(cloud, 35 * DAY, is_held=False, is_stopped=True)
        assert [await cloud.shown(vm, "STATE") for vm in (new, brief)] == [RUNNING, DONE]
        assert [await hours(cloud, vm) for vm in (old, new, brief)] == [35 * 24, 0, 0]


@pytest.mark.parametrize(("days", "cause"), [(-400, "not yet valid"), (40_000, "expired at")])
async def test_a_date_outside_the_certificates_is_named_at_a_cold_start(
    tmp_path, monkeypatch, days, cause
):
    monkeypatch.setenv("CHAOS_WRONG_TLS_DATE", "1")
    async with running(tmp_path, 3) as cloud:
        zone = cloud.zone
        await asyncio.gather(*map(zone.stop, zone.machines))
        for name, machine in zone.machines.items():
            machine.suffer(Trouble(ahead_seconds=days * DAY))
            await zone.start(name)

        async def is_explained():
            lines = [
                line for log in tmp_path.rglob("*.log") for line in log.read_text().split("\n")
            ]
            return any(cause in line and "correct the clock" in line for line in lines)

        await within(GENEROUS_SECONDS, is_explained)
        await set_clocks(cloud, 0, is_held=False, is_stopped=days > 0)
        assert await cloud.is_unharmed()
