"""Real servers report each fault once within a minute, and its end, by mail and to a webhook."""

import asyncio
import os
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from pathlib import Path

import pytest

from lab.receivers import SECRET, Mailbox, Webhook
from lab.zonelab.trouble import Trouble
from oned.cli.client import Client, ClientError
from oned.resources.notifications import watch
from tests.oned.processes.machines import Machine, until
from tests.oned.processes.waiting import running, within

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

MINUTE = 60
DEADLINE = f"{datetime.now(UTC) + timedelta(days=1):%FT%TZ}"
SILENCE_SECONDS = watch.BEGIN_SECONDS + watch.QUIET_SECONDS + 5
"""Long enough for a second message to arrive, if the first was no end of the matter."""


class Night:
    """A zone, and the receivers of its messages."""

    def __init__(self, zone, mailbox, hook):
        self.zone, self.mailbox, self.hook = zone, mailbox, hook
        self.count = 0

    async def notify(self, *arguments, piped=""):
        """Run ``onezone notify`` against a follower, if there is one."""
        variables = {
            "ONE_XMLRPC": self.zone.endpoints()[self.zone.names[-1]],
            "ONE_AUTH": str(self.zone.local.auth_file),
        }
        command = [Path(sys.executable).with_name("onezone"), "notify", *arguments]
        options = {"env": os.environ | variables, "capture_output": True, "text": True}
        ended = await asyncio.to_thread(subprocess.run, command, input=piped, **options)
        return ended.returncode, ended.stdout + ended.stderr

    async def call(self, method, *arguments):
        client = Client(self.zone.endpoints()[await self.zone.leader()], self.zone.session)
        return await asyncio.to_thread(client.call, f"one.{method}", *arguments)

    async def subscribe(self):
        assert (await self.notify("add", "mail", self.mailbox.url))[0] == 0
        assert (await self.notify("add", "chat", piped=self.hook.url))[0] == 0
        await self.one("This is a test")

    async def one(self, *parts):
        """Wait for the next message at both receivers, and check that it has these parts."""

        async def has_arrived():
            return min(len(self.mailbox.messages), len(self.hook.messages)) > self.count

        seconds, _ = await within(MINUTE, has_arrived)
        self.count += 1
        await self.none(0)
        print(f"after {seconds:.0f} s: {self.hook.messages[-1].title}")
        for message in (self.mailbox.messages[-1], self.hook.messages[-1]):
            assert all(part in message.body for part in parts), message.body

    async def none(self, seconds=SILENCE_SECONDS):
        await asyncio.sleep(seconds)
        assert self.mailbox.messages[self.count :] == self.hook.messages[self.count :] == []

    def assert_no_file_has_a_url(self):
        for path in self.zone.local.directory.rglob("*"):
            assert not path.is_file() or SECRET.encode() not in path.read_bytes(), path


@pytest.fixture
def servers():
    return 3


@pytest.fixture
async def night(tmp_path, servers):
    with Mailbox() as mailbox, Webhook() as hook:
        async with running(tmp_path, servers) as zone:
            night = Night(zone, mailbox, hook)
            await night.subscribe()
            yield night
        night.assert_no_file_has_a_url()


async def test_a_killed_leader_and_a_lost_quorum(night):
    zone = night.zone
    await zone.kill(leader := await zone.leader())
    await night.one(f"{leader} is down", f"has taken over from {leader}", "What to do")
    assert "One more failure stops the zone" in night.hook.messages[-1].title
    for verb in ("test", "remove"):  # The fixture searches all files for the URL.
        assert (await night.notify(verb, night.hook.url))[0] == 255
    await zone.start(leader)
    await night.one(f"Ended: {leader} is down")

    leader = await zone.leader()
    survivor, other = (name for name in zone.names if name != leader)
    await asyncio.gather(zone.kill(leader), zone.kill(other))
    await night.one("The zone refuses changes", f"This is the view of {survivor}")
    await asyncio.sleep(2)
    await zone.kill(survivor)
    await zone.start(survivor)
    await night.none()
    await asyncio.gather(zone.start(leader), zone.start(other))
    await night.one("Ended: The zone refuses changes")
    await night.none()


@pytest.mark.parametrize("servers", [1, 3])
async def test_a_full_disk(night):
    machine = night.zone.machines[leader := await night.zone.leader()]
    machine.suffer(Trouble(full=True))
    with suppress(ClientError):  # Another leader may carry it out.
        await night.call("document.allocate", "NAME=d", 7)
    await night.one(f"{leader} cannot write its database")
    await night.none()
    machine.suffer(Trouble())
    await night.one(f"Ended: {leader} cannot write its database")


async def test_a_failed_backup_outlasts_a_rolling_restart_and_a_flush(night):
    zone = night.zone
    await night.call("zone.reportbackup", 0, DEADLINE, True)
    await night.one("backup of the zone has failed")
    hosts = [await night.call("host.allocate", f"h{it}", "dummy", "dummy", -1) for it in "ab"]
    await night.call("vm.allocate", "CPU=1 MEMORY=64", False)
    for name in zone.names:
        await zone.stop(name)
        await asyncio.sleep(SILENCE_SECONDS if name == zone.names[0] else 1)
        await zone.start(name)
        assert await zone.is_whole(MINUTE)
    await night.call("host.flush", hosts["<HID>1<" in await night.call("vm.info", 0)])
    await night.none()
    await night.call("zone.reportbackup", 0, DEADLINE, False)
    await night.one("Ended: The scheduled backup")


async def test_a_hundred_dead_hosts(night):
    # Nothing listens at these addresses, in the network namespace of this test.
    names = [f"127.0.1.{number}" for number in range(1, 101)]
    hosts = [await night.call("host.allocate", name, "qemu", "qemu", -1) for name in names]
    await night.one("is out of service", "and 91 more")
    await night.none()
    for host in hosts:
        await night.call("host.status", host, 2)
    await night.one("Ended: Host 0 is out of service")


@pytest.mark.parametrize("servers", [1])
async def test_a_dead_receiver_is_a_problem_and_delays_no_other(night):
    async def lists(text):
        return text in (await night.notify("list"))[1]

    async def wait_for_mails(count):
        async with asyncio.timeout(2 * MINUTE):
            while len(mails) < count:
                await asyncio.sleep(0.1)

    hook, mails = night.hook, night.mailbox.messages
    with Webhook() as monitor:
        assert (await night.notify("add", "alive", monitor.url, "--heartbeat"))[0] == 0
        hook.status = HTTPStatus.GONE
        code, text = await night.notify("test", "chat")
        assert (code, "HTTP status 410" in text) == (255, True), text
        await night.call("zone.reportbackup", 0, DEADLINE, True)
        await wait_for_mails(3)
        assert "backup" in mails[1].title
        assert "The receiver chat gets no messages: it answered with the HTTP" in mails[2].body
        assert await lists("failing: it answered")
        hook.status = HTTPStatus.OK
        await wait_for_mails(4)
        assert "Ended: The receiver chat" in mails[3].body
        (missed,) = hook.messages[1:]
        assert ("backup" in missed.body, "works again" in missed.body) == (True, True)
        assert (len(monitor.beats) >= 3, monitor.messages) == (True, [])
    assert await night.notify("remove", "alive") == (0, "")
    assert not await lists("alive")


def test_a_restored_copy_is_silent_until_it_is_activated(tmp_path):
    original, copy = Machine(tmp_path / "original"), Machine(tmp_path / "copy")
    with Webhook() as monitor, ExitStack() as stack:
        with original.serving():
            original.run("onezone", "notify", "add", "alive", monitor.url, "--heartbeat")
            until(lambda: len(monitor.beats) == 2, "the test, and the first heartbeat")
            original.run("onedb", "backup", tmp_path / "zone.bck")
            shutil.copy(original.var / ".one/one_key", copy.var / ".one")
            copy.run("onedb", "restore", tmp_path / "zone.bck")
            stack.enter_context(copy.serving())
        beats = len(monitor.beats)
        assert "inactive" in copy.run("onezone", "notify", "test", "alive", code=255)
        time.sleep(4)
        assert len(monitor.beats) == beats
        copy.run("onezone", "activate", 0)
        until(lambda: len(monitor.beats) > beats, "its own heartbeat")


def test_a_restore_names_the_receivers_that_return(tmp_path):
    machine = Machine(tmp_path / "zone")
    with Webhook() as hook, machine.serving():
        machine.run("onedb", "backup", tmp_path / "none.bck")
        machine.run("onezone", "notify", "add", "chat", hook.url)
        machine.run("onezone", "notify", "add", "alive", hook.url, "--heartbeat")
        machine.run("onedb", "backup", tmp_path / "both.bck")
        machine.run("onezone", "notify", "remove", "chat")
    restore = ("onedb", "restore", "--first-server", "--force")
    for options in (["--dry-run"], []):
        report = machine.run(*restore, tmp_path / "both.bck", *options)
        assert "active: alive (heartbeat), chat (http)." in report
        assert SECRET not in report
    assert "No receiver of notifications" in machine.run(*restore, tmp_path / "none.bck")
