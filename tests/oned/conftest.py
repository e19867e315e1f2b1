"""Virtual time and machines, for tests with real sockets and threads."""

import asyncio
import contextlib
import os

import pytest

from lab.zonelab.machines import Site
from oned.base import constants
from oned.storage import server_state

JUMP_SECONDS = 0.05
"""The most that the clock advances before the sockets are polled again."""


@pytest.fixture(autouse=True)
def short_hold(monkeypatch):
    """Let the servers in this process give a call up soon, if no leader answers it."""
    monkeypatch.setattr(constants, "HOLD_SECONDS", 0.5)


@pytest.fixture
def site():
    """The machines ``a`` and ``b``. The test is their client."""
    if os.geteuid() != 0:
        pytest.skip("a network namespace needs root")
    with contextlib.closing(Site(["a", "b"])) as created:
        yield created


@pytest.fixture
def next_level(monkeypatch):
    """Return the level after the latest, and let databases of that level be opened."""
    monkeypatch.setattr(server_state, "LATEST", server_state.LATEST + 1)
    return server_state.LATEST


@pytest.fixture
async def virtual_time(monkeypatch):
    """Advance the loop's clock only while nothing is ready and no executor job runs.

    Computing and disk writes then take no time, however busy the machine is. The code under test
    must read ``loop.time``, and a thread must not wait for one of the loop's timers.
    """
    loop = asyncio.get_running_loop()
    now, jobs = loop.time(), set()
    poll, submit = loop._selector.select, loop.run_in_executor

    def run_in_executor(*arguments):
        jobs.add(job := submit(*arguments))
        job.add_done_callback(jobs.discard)
        return job

    def select(timeout):
        nonlocal now
        now += 1e-6  # or a deadline that rounding has just missed would never come
        if not timeout:
            return poll(timeout)
        events = poll(None if jobs else 0.001)
        if not events and not jobs:
            now += min(timeout, JUMP_SECONDS)
        return events

    monkeypatch.setattr(loop, "time", lambda: now)
    monkeypatch.setattr(loop, "run_in_executor", run_in_executor)
    monkeypatch.setattr(loop._selector, "select", select)
