"""The writer thread runs jobs in order, and the timer of steps is never late."""

import asyncio
import threading

import pytest

from oned.base.errors import StorageError
from oned.node.database_jobs import DatabaseJobs
from oned.node.server_status import ServerStatus
from oned.node.steps import Steps


async def test_jobs_run_in_order_and_a_failed_or_cancelled_one_stops_no_other():
    jobs, may_start, ran = DatabaseJobs(), threading.Event(), []

    def fail():
        raise StorageError("full")

    jobs.write(may_start.wait)
    first, failing = jobs.write(lambda: ran.append(1)), jobs.write(fail)
    jobs.write(lambda: ran.append(2)).cancel()
    last = jobs.write(threading.current_thread)
    may_start.set()
    thread = await last
    assert (first.done(), ran) == (True, [1])
    with pytest.raises(StorageError, match="full"):
        await failing
    await jobs.close()
    assert not thread.is_alive()
    with pytest.raises(RuntimeError):
        jobs.write(may_start.wait)


async def test_closing_waits_for_a_job_whose_caller_was_cancelled():
    jobs, started, ended = DatabaseJobs(), threading.Event(), threading.Event()
    job = jobs.write(lambda: (started.set(), ended.wait(0.1), ended.set()))
    await asyncio.to_thread(started.wait)
    job.cancel()
    await jobs.close()
    assert ended.is_set()


@pytest.mark.parametrize(
    ("deadlines", "expected"),
    [((2, 1), 1), ((1, 1), 1), ((0.1, 1), 1), ((1, 2), 1)],
    ids=["earlier", "same", "near one is postponed", "distant one stays"],
)
async def test_a_step_runs_by_the_last_deadline(virtual_time, deadlines, expected):
    loop, ran = asyncio.get_running_loop(), []
    steps = Steps(ServerStatus(loop.time), loop.time, ran.append, pytest.fail)
    start = loop.time()
    for seconds in deadlines:
        steps.schedule_at(start + seconds, start)
    await asyncio.sleep(3)
    assert [at - start for at in ran] == [pytest.approx(expected, abs=0.01)]
    steps.schedule_at(start + expected, loop.time())  # a timer that has fired is set again
    await asyncio.sleep(0.1)
    assert len(ran) == 2
