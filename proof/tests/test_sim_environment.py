"""The simulator's disks, clocks, event loops and network."""

import asyncio
import random
import sqlite3
from contextlib import closing

import aiohttp
import pytest

from proof.sim.clock import Clock
from proof.sim.disk import NOTHING, Disk, Image, Pinned
from proof.sim.loop import Agenda, Loop
from proof.sim.network import Network, Socket


def a_disk() -> Disk:
    return Disk(random.Random(0))


def commits(disk: Disk, count: int) -> list[Image]:
    images = [Image(content=bytes([number])) for number in range(1, count + 1)]
    disk.unsynced.extend(images)
    return images


def test_a_crash_keeps_what_was_synced_and_any_number_of_commits_after_it() -> None:
    survivors = set()
    for seed in range(60):
        disk = Disk(random.Random(seed))
        commits(disk, 1)
        disk.sync()
        commits(disk, 3)
        disk.crash(power_lost=True)
        survivors.add(disk.durable.content)
    assert survivors == {b"\1", b"\2", b"\3"}


def test_a_killed_process_loses_nothing_that_it_committed() -> None:
    disk = a_disk()
    newest = commits(disk, 3)[-1]
    disk.crash(power_lost=False)
    assert disk.durable is newest


def test_a_sync_of_a_broken_disk_fails_and_leaves_open_what_is_kept() -> None:
    disk = a_disk()
    commits(disk, 2)
    disk.broken = True
    with pytest.raises(OSError, match="Input/output"):
        disk.sync()
    assert disk.durable is NOTHING
    assert disk.sync_failed


def test_a_lying_disk_loses_what_it_said_it_had() -> None:
    disk = a_disk()
    kept = commits(disk, 1)[-1]
    disk.sync()
    disk.lying = True
    commits(disk, 2)
    disk.sync()
    assert disk.durable is not kept
    disk.crash(power_lost=True, truly=True)
    assert disk.durable is kept


def test_a_pinned_reader_does_not_see_later_changes() -> None:
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as own:
        own.execute("CREATE TABLE words AS SELECT 'old' AS word")
        with closing(Pinned(own, own.serialize())) as pinned:
            before = list(pinned.execute("SELECT word FROM words"))
            own.execute("UPDATE words SET word='new'")
            assert list(pinned.execute("SELECT word FROM words")) == before == [(b"old",)]
        assert own.execute("SELECT word FROM words").fetchall() == [("new",)]


def test_a_clock_that_runs_fast_wakes_early_and_never_too_early() -> None:
    clock = Clock(rate=1.05, offset=17.0)
    for monotonic in (17.1, 18.0, 123.456789):
        true = clock.true_time_of(monotonic)
        assert clock.monotonic(true) >= monotonic
        assert clock.monotonic(true) - monotonic < 1e-9


def loop_of(agenda: Agenda, rate: float = 1.0) -> Loop:
    return Loop(agenda, Clock(rate=rate))  # type: ignore[abstract]


def test_what_is_due_at_the_same_time_happens_in_the_order_of_planning() -> None:
    agenda = Agenda()
    seen: list[str] = []
    one, other = loop_of(agenda), loop_of(agenda, rate=2.0)
    one.call_later(1.0, seen.append, "first")
    other.call_later(2.0, seen.append, "second")
    one.call_later(0.5, seen.append, "before")
    while agenda.run_one(10.0) is not None:
        pass
    assert seen == ["before", "first", "second"]
    assert agenda.now == 10.0


def test_a_paused_process_does_everything_late_and_a_dead_one_nothing() -> None:
    agenda = Agenda()
    seen: list[str] = []
    paused, dead = loop_of(agenda), loop_of(agenda)
    paused.call_later(1.0, seen.append, "paused")
    dead.call_later(1.0, seen.append, "dead")
    paused.pause()
    dead.kill()
    while agenda.run_one(5.0) is not None:
        pass
    assert seen == []
    paused.resume()
    while agenda.run_one(5.0) is not None:
        pass
    assert seen == ["paused"]


def test_who_waits_at_a_connection_learns_that_its_own_process_has_closed_it() -> None:
    agenda = Agenda()
    near, far = Socket("near", loop_of(agenda)), Socket("far", loop_of(agenda))
    Network(agenda, random.Random(0)).connect(near.end, far.end)
    waiting = [socket.end.loop.create_task(socket.receive()) for socket in (near, far)]
    agenda.run_one(0.0)
    closing = near.end.loop.create_task(near.close())
    while agenda.run_one(1.0) is not None:
        pass
    assert closing.done()
    assert [task.result().type for task in waiting] == [aiohttp.WSMsgType.CLOSED] * 2


@pytest.mark.parametrize("is_dead", [False, True])
def test_a_paused_process_has_its_knocks_acknowledged_and_a_dead_machine_not(
    *, is_dead: bool
) -> None:
    agenda = Agenda()
    near, far = Socket("near", loop_of(agenda)), Socket("far", loop_of(agenda))
    network = Network(agenda, random.Random(0))
    network.connect(near.end, far.end)
    far.end.loop.pause()
    network.dead = {"far"} if is_dead else set()
    knocking = near.end.loop.create_task(near.pong())
    while agenda.run_one(1.0) is not None:
        pass
    state = near.observe()
    assert knocking.done()
    assert state is not None
    assert (state.is_owed, state.received) == (is_dead, int(not is_dead))


def test_coroutines_sleep_in_simulated_time() -> None:
    agenda = Agenda()
    loop = loop_of(agenda)

    async def nap() -> float:
        async with asyncio.timeout(100.0):
            await asyncio.sleep(60.0)
        return loop.time()

    task = loop.create_task(nap())
    while agenda.run_one(1000.0) is not None:
        pass
    assert task.result() == pytest.approx(60.0)
