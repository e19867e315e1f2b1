"""What systemd hears of a server."""

import asyncio
import os
import socket

import pytest

from oned.telemetry import systemd


@pytest.fixture
def heard(tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.bind(str(tmp_path / "notify"))
        channel.settimeout(30)
        yield channel


async def test_signs_of_life_while_the_loop_turns(heard, tmp_path):
    environ = {
        "NOTIFY_SOCKET": str(tmp_path / "notify"),
        "WATCHDOG_USEC": "40000",
        "WATCHDOG_PID": str(os.getpid()),
    }
    async with systemd.watched(environ):
        for _ in range(3):
            assert await asyncio.to_thread(heard.recv, 100) == b"WATCHDOG=1"
    systemd.notify("STOPPING=1", environ)
    while (last := heard.recv(100)) == b"WATCHDOG=1":
        pass
    assert last == b"STOPPING=1"


async def test_nobody_is_told_where_nobody_asks(heard, tmp_path):
    """A hook inherits the variables, and is not the process that is watched."""
    environ = {
        "NOTIFY_SOCKET": str(tmp_path / "notify"),
        "WATCHDOG_USEC": "1000",
        "WATCHDOG_PID": "1",
    }
    async with systemd.watched(environ):
        await asyncio.sleep(0.01)
    systemd.notify("READY=1", {})
    heard.setblocking(False)
    with pytest.raises(BlockingIOError):
        heard.recv(100)
