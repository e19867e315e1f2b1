"""An idle server does little, and still notices faults. The work is counted, not timed."""

import asyncio
import errno
import os
import threading

import pytest

from oned.base.background import Supervisor, until_tick
from oned.server.probes import machine
from oned.server.probes.files import Background


class Server:
    """Drives a disk probe with a simulated clock, on a disk whose syncs can be slow or fail."""

    def __init__(self, folder):
        self.now = 1000.0
        self.syncs = self.index = self.sync_seconds = self.error = self.mount_flags = 0
        self.free_blocks = 900
        self.has_peers = self.is_blocked = False
        self.findings = []
        self.probe = machine.Disk(
            folder / "one.db", has_peers=lambda: self.has_peers, last_index=lambda: self.index
        )
        self.probe._now = lambda: self.now

    def fdatasync(self, _file):
        self.syncs += 1
        self.now += self.sync_seconds
        if self.error:
            raise OSError(self.error, os.strerror(self.error))

    def statvfs(self, _path):
        blocks = (1000, self.free_blocks, self.free_blocks)
        return os.statvfs_result((4096, 4096, *blocks, 999, 999, 999, self.mount_flags, 255))

    def run(self, seconds):
        """Let time pass, and return the number of syncs in it."""
        self.syncs = 0
        end = self.now + seconds
        while self.now < end:
            if not self.is_blocked:
                self.findings = [finding.name for finding in self.probe.judge({})]
            pause = self.probe._check_disk()
            self.now += pause
        return self.syncs


@pytest.fixture
def server(tmp_path, monkeypatch):
    server = Server(tmp_path)
    monkeypatch.setattr(os, "fdatasync", server.fdatasync)
    monkeypatch.setattr(os, "statvfs", server.statvfs)
    assert server.run(3) == 1
    return server


def test_a_lone_idle_server_syncs_twice_a_minute(server):
    assert server.run(60) == 2
    assert not server.probe.waited()


@pytest.mark.parametrize(
    ("cause", "value"),
    [("has_peers", True), ("is_blocked", True), ("free_blocks", 0), ("mount_flags", os.ST_RDONLY)],
)
def test_a_peer_or_a_sign_of_trouble_restores_the_full_rate(server, cause, value):
    setattr(server, cause, value)
    assert server.run(15) == 10


@pytest.mark.parametrize(("writes", "seconds"), [(1, 6), (0, 33)])
@pytest.mark.parametrize(
    ("fault", "value", "finding"),
    [("error", errno.EIO, "database"), ("sync_seconds", 1, "disks_slow")],
)
def test_a_lone_server_finds_a_bad_disk(*, server, writes, seconds, fault, value, finding):
    setattr(server, fault, value)
    server.index += writes
    server.run(seconds)
    assert server.findings == [finding]
    setattr(server, fault, 0)
    server.run(3)
    assert not server.findings


async def test_the_cpu_is_measured_only_once_there_is_a_peer():
    peers = []
    probe = machine.Cpu(lambda: bool(peers))
    before = set(threading.enumerate())

    async def new_threads():
        assert not list(probe.judge({}))
        await asyncio.sleep(0)
        return [thread.name for thread in set(threading.enumerate()) - before]

    async with Supervisor() as tasks:
        tasks.keep("probe", probe.run)
        assert await new_threads() == []
        peers.append("b")
        assert await new_threads() == ["cpu-probe"]


async def test_the_jobs_of_a_probe_share_one_thread_that_ends_with_it():
    background = Background()
    (thread,) = {await background.result(threading.current_thread) for _ in range(5)}
    del background
    thread.join(30)
    assert not thread.is_alive()


async def test_polls_that_start_at_different_times_wake_together(monkeypatch):
    wakeups = set()
    with monkeypatch.context() as patch:
        for now in (99.6, 99.999, 100.0, 100.003, 100.4):
            patch.setattr(asyncio.get_running_loop(), "time", lambda now=now: now)
            wakeups.add(round(now + until_tick(1.0), 6))
    assert wakeups == {101.0}
