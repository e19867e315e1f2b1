"""Reads the usage counters of a host and its domains."""

from __future__ import annotations

import asyncio
import os
import re
import time
from collections.abc import Awaitable, Callable

from oned.agent.errors import Failed, Unavailable
from oned.agent.protocol.usage import DomainUsage, Usage

_WAIT_SECONDS = 1
_DOMAINS_MAX = 2000
"""Keeps a report within the size of a reply."""
_WRAP = 2**53
"""The leader rejects larger numbers."""
_GROUPS = ("--cpu-total", "--balloon", "--interface", "--block")
_DISK = re.compile(r"^ *block\.(\d+)\.path=.*/disk\.(\d+)\b", re.MULTILINE)

_Reading = tuple[float, dict[str, DomainUsage]]


class Meter:
    """Asks libvirt in the background, so that a hanging guest cannot make a report late."""

    def __init__(self, domstats: Callable[..., Awaitable[str]]) -> None:
        self._domstats = domstats
        self._reading: asyncio.Task[_Reading] | None = None

    async def read(self) -> Usage:
        """Return the usage counters of the host and its domains, waiting a second at most.

        If libvirt takes longer, the domains' counters are older or missing, and a later call
        returns the new ones.
        """
        late = self._collect()
        self._reading = self._reading or asyncio.create_task(self._read_domains())
        await asyncio.wait([self._reading], timeout=_WAIT_SECONDS)
        measured, domains = self._collect() or late or (time.monotonic(), {})
        received, sent = _traffic()
        return Usage(
            received=received,
            sent=sent,
            clock_ms=int(measured * 1000),
            age_seconds=int(time.monotonic() - measured),
            domains=domains,
        )

    def _collect(self) -> _Reading | None:
        """Return the result of the background task that reads the domains' counters, and drop that
        task.

        The result is the time of the reading and the counters by domain name. Return None if there
        is no task, or it is still running.
        """
        if self._reading is None or not self._reading.done():
            return None
        finished = self._reading
        self._reading = None
        return finished.result()

    async def _read_domains(self) -> _Reading:
        """Return the monotonic time, and the counters by domain name; none if libvirt fails."""
        try:
            text = await self._domstats("--list-running", *_GROUPS)
        except (Failed, Unavailable):  # The report's problems say why.
            text = ""
        return time.monotonic(), parse(text)


def parse(domstats: str) -> dict[str, DomainUsage]:
    """Return the counters by domain name, from the output of ``virsh domstats``.

    Only the first ``_DOMAINS_MAX`` domains are read. A busy domain has incomplete counters, and is
    left out.
    """
    parts = re.split(r"^Domain: '(.*)'$", domstats, flags=re.MULTILINE)
    return {
        name: _domain(text)
        for name, text in list(zip(parts[1::2], parts[2::2]))[:_DOMAINS_MAX]
        if "balloon.rss=" in text
    }


def _domain(text: str) -> DomainUsage:
    """Parse the counters in one domain's section of ``virsh domstats``."""

    def total(key: str, unit: int = 1) -> int:
        """Return the sum of the counters whose names match the regex ``key``, divided by ``unit``.

        The result wraps at 2**53, because the leader rejects larger numbers.
        """
        return sum(map(int, re.findall(rf" {key}=(\d+)", text))) // unit % _WRAP

    return DomainUsage(
        cpu_ms=total(r"cpu\.time", 10**6),
        memory_kb=total(r"balloon\.rss"),
        received=total(r"net\.\d+\.rx\.bytes"),
        sent=total(r"net\.\d+\.tx\.bytes"),
        read_bytes=total(r"block\.\d+\.rd\.bytes"),
        reads=total(r"block\.\d+\.rd\.reqs"),
        written_bytes=total(r"block\.\d+\.wr\.bytes"),
        writes=total(r"block\.\d+\.wr\.reqs"),
        disks={disk: total(rf"block\.{at}\.physical", 2**20) for at, disk in _DISK.findall(text)},
    )


def _traffic() -> tuple[int, int]:
    """Return the bytes that the host's physical interfaces have received and sent.

    Bridges, bonds and taps would count the same packets again.
    """
    with open("/proc/net/dev", errors="replace") as file:
        lines = [line.replace(":", " ").split() for line in file if ":" in line]
    physical = [row for row in lines if os.path.exists(f"/sys/class/net/{row[0]}/device")]
    return sum(int(row[1]) for row in physical) % _WRAP, sum(
        int(row[9]) for row in physical
    ) % _WRAP
