"""Real servers whose clocks jump. Nothing is deleted early, and nothing stays in the future."""

import asyncio
import shutil
import time

import pytest
from lxml import etree

from oned.controller import retention
from oned.storage.archive.files import Archive
from tests.oned.processes.clocked_cloud import DAILY, DAY, DONE, GENEROUS_SECONDS, running
from tests.oned.processes.waiting import within

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]


async def test_a_lone_server_follows_a_week_s_stop_but_no_jump(tmp_path):
    async with running(tmp_path, 1) as cloud:
        for days in (400, -400):
            await cloud.set_clock(days, is_noticed=True)
            assert await cloud.days_ahead() == 0
            await cloud.set_clock(0, is_noticed=False)

        await cloud.set_clock(400, is_noticed=True, is_stopped=True)
        await asyncio.sleep(retention.FIRST_SECONDS + 2)
        assert "onezone clock-accept" in (await cloud.command("onezone", "check")).stdout
        assert await cloud.is_unharmed()
        await cloud.set_clock(0, is_noticed=False)

        short = await cloud.start("ACTION=terminate-hard, TIME=+259200")
        await cloud.set_clock(7, is_noticed=False, is_stopped=True)
        await cloud.until(short, "STATE", DONE)
        assert await cloud.is_unharmed()


async def test_what_an_accepted_jump_has_left_in_the_future_comes_back(tmp_path):
    async with running(tmp_path, 1) as cloud:
        daily, time_path = await cloud.start(DAILY), "TEMPLATE/SCHED_ACTION/TIME"
        first = await cloud.shown(daily, time_path)
        await cloud.set_clock(400, is_noticed=True)
        accepted = await cloud.command("onezone", "clock-accept")
        assert (accepted.returncode, accepted.stderr) == (0, "")
        await cloud.until(cloud.rented, "STATE", DONE)
        await cloud.until(daily, time_path, lambda at: at > time.time() + 399 * DAY)
        await cloud.call("zone.purge", "accounting", "0", str(2**32), "", -1)

        await cloud.set_clock(0, is_noticed=False)
        await cloud.until(daily, time_path, first)
        await cloud.call("vmpool.calculateshowback", -1, -1, -1, -1)
        assert f"<VMID>{daily}<" in await cloud.call("vmpool.showback", -2, -1, -1, -1, -1)
        records = etree.fromstring(await cloud.call("vmpool.accounting", -2, -1, -1))
        assert max(map(int, records.xpath("//ETIME/text()"))) <= time.time()


async def test_a_kept_leader_with_a_wrong_clock_goes_by_the_majority_s(tmp_path):
    async with running(tmp_path, 3) as cloud:
        await cloud.set_clock(400, is_noticed=True, name="server-2")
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
