"""However many of the leader's tasks are ready, the event loop keeps turning."""

import asyncio

from oned.controller.tasks import Tasks
from oned.transactions.fair_scheduling import BATCH_SECONDS


async def test_a_thousand_reports_at_once_are_spread_over_short_rounds():
    milliseconds, due = 0, asyncio.Event()
    tasks = Tasks(lambda: milliseconds / 1000)

    async def report():
        nonlocal milliseconds
        await due.wait()
        milliseconds += 1

    for host in range(1000):
        tasks.start(("host", host), report)
    await asyncio.sleep(0)
    due.set()
    await asyncio.sleep(0)
    assert milliseconds <= 1000 * BATCH_SECONDS
    tasks.cancel(("host", 999))  # while it waits for its turn
    ended = asyncio.create_task(tasks.ended())
    while not ended.done():
        before = milliseconds
        await asyncio.sleep(0)
        assert milliseconds - before <= 2000 * BATCH_SECONDS
    assert milliseconds == 999
