"""The supervisor's policy for errors and shutdown, on simulated time where pauses matter."""

import asyncio
import re
from itertools import pairwise
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from oned.base import background
from oned.base.background import Retry, Supervisor


@pytest.fixture
async def clock(monkeypatch):
    """Make each sleep advance the loop's time instead of waiting."""
    loop = asyncio.get_running_loop()
    real_sleep = asyncio.sleep
    now = loop.time()

    async def sleep(seconds):
        nonlocal now
        now += seconds
        await real_sleep(0)

    monkeypatch.setattr(loop, "time", lambda: now)
    monkeypatch.setattr(asyncio, "sleep", sleep)
    return loop.time


async def fail():
    raise ZeroDivisionError


@pytest.mark.parametrize(("error", "reports"), [(ZeroDivisionError, 8), (Retry, 0)])
async def test_a_loop_is_restarted_with_bounded_pauses(clock, error, reports):
    starts = []

    async def work():
        starts.append(clock())
        if len(starts) < 9:
            raise error

    tasks = Supervisor("it broke")
    with capture_logs() as logs:
        tasks.keep("loop", work, vm=7)
        await tasks.wait()
    pauses = [later - earlier for earlier, later in pairwise(starts)]
    assert pauses == pytest.approx([0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10])
    assert [(log["event"], log["vm"]) for log in logs] == [("it broke", 7)] * reports
    assert background.failing() == (["loop"] if reports else [])
    await asyncio.sleep(300)
    assert background.failing() == []


async def test_rare_failures_neither_lengthen_the_pause_nor_are_listed(clock):
    starts = []
    done = asyncio.Event()

    async def work():
        starts.append(clock())
        if len(starts) == 7:
            assert background.failing() == []
            done.set()
        elif len(starts) % 2 == 0:
            await fail()

    async with Supervisor() as tasks:
        tasks.repeat("hourly", work, 3600)
        await done.wait()
    pauses = [later - earlier for earlier, later in pairwise(starts[:7])]
    assert pauses == pytest.approx([3600, 0.2] * 3)


async def test_the_way_of_starting_decides_who_gets_the_error():
    tasks = Supervisor()
    fatal = []
    with capture_logs() as logs:
        tasks.spawn("job", fail())
        tasks.essential("recovery", fail(), fatal.append)
        with pytest.raises(ZeroDivisionError):
            await tasks.awaited("part", fail())
    assert [(log["task"], log["event"]) for log in logs] == [
        ("job", "a background task failed unexpectedly"),
        ("recovery", "this server cannot go on"),
    ]
    assert list(map(type, fatal)) == [ZeroDivisionError]


async def test_stop_waits_for_every_clean_up_and_interrupts_none():
    cleaned = []

    async def work(number):
        try:
            await asyncio.Event().wait()
        finally:
            for _ in range(5):
                await asyncio.sleep(0)
            cleaned.append(number)

    async with Supervisor() as tasks:
        for number in range(20):
            tasks.spawn("job", work(number), key=max(number, 1))  # the second replaces the first
            await asyncio.sleep(0)
        tasks.cancel(1)
        await asyncio.sleep(0)
        assert 1 not in tasks
        assert 2 in tasks
    assert cleaned == list(range(20))
    assert tasks.count == 0


def test_only_the_supervisors_create_tasks():
    """A ``TaskGroup`` is allowed too: it ends with its block, which gets its errors."""
    root = Path(__file__).parents[3]
    creation = re.compile(r"(\w*)\.?\b(?:create_task|ensure_future|asyncio\.Task(?=\())\b")
    creators = set()
    for path in (*root.glob("oned/src/**/*.py"), *root.glob("operator/src/**/*.py")):
        source = path.read_text()
        if any(word in source for word in ("create_task", "ensure_future", ".Task(")):
            groups = re.findall(r"TaskGroup\(\) as (\w+)", source)
            if set(creation.findall(source)) - set(groups):
                creators.add(path.relative_to(root).as_posix().partition("/src/")[2])
    # The agent runs on hosts, where it cannot import the supervisor.
    assert {name for name in creators if not name.startswith("oned/agent/")} == {
        "oned/base/background.py",
        "onezone_operator/background.py",
        "oned/api/simple_http.py",  # the task of a request, on the hottest path
    }


async def test_first_gives_one_outcome_and_leaves_nothing_running():
    before = asyncio.all_tasks()
    assert await background.first(asyncio.Event().wait(), asyncio.sleep(0, "done")) == "done"
    with pytest.raises(ZeroDivisionError):
        await background.first(asyncio.Event().wait(), fail())
    assert asyncio.all_tasks() == before
