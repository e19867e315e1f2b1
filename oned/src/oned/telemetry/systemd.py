"""Notifies systemd that the server is ready, and feeds its watchdog.

The watchdog only checks that the event loop runs. A hanging disk is no reason for a restart, which
would not repair it.
"""

import os
import socket
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress

from oned.base.background import Supervisor

BEATS = 4
"""Notifications per watchdog period."""


def notify(state: str, environ: Mapping[str, str] = os.environ) -> None:
    """Send a line of sd_notify(3), ignoring errors. Does nothing without ``NOTIFY_SOCKET``."""
    place = environ.get("NOTIFY_SOCKET", "")
    if place:
        address = f"\0{place[1:]}" if place.startswith("@") else place
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
            channel.setblocking(False)
            channel.connect(address)
            channel.send(state.encode())


@asynccontextmanager
async def watched(environ: Mapping[str, str] = os.environ) -> AsyncIterator[None]:
    """Feed the watchdog during the block, if the unit has WatchdogSec."""
    microseconds = environ.get("WATCHDOG_USEC", "")
    is_meant = environ.get("WATCHDOG_PID", str(os.getpid())) == str(os.getpid())
    if not microseconds.isdecimal() or not is_meant:
        yield
        return

    async def beat() -> None:
        """Send one keep-alive to systemd's watchdog."""
        notify("WATCHDOG=1", environ)

    async with Supervisor() as tasks:
        tasks.repeat("watchdog", beat, int(microseconds) / 1e6 / BEATS)
        yield
