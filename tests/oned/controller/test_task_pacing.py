"""However many of the leader's tasks are ready, the event loop keeps turning."""

import asyncio

import pytest

from oned.controller.tasks import Tasks
from oned.transactions.fair_scheduling import BATCH_SECONDS, ROUND_SECONDS, Turns, Work, pause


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


@pytest.mark.parametrize(("calls", "seconds"), [(True, ROUND_SECONDS), (False, BATCH_SECONDS)])
async def test_rounds_are_shorter_while_a_modest_user_calls(calls, seconds):
    milliseconds, rounds = 0, []
    clients = Turns(lambda: milliseconds / 1000)
    tasks = Tasks(lambda: milliseconds / 1000, clients)

    async def report():
        nonlocal milliseconds
        milliseconds += 1

    async def call():
        while milliseconds < 900:
            before = milliseconds
            await pause()
            rounds.append(milliseconds - before)

    for host in range(1000):
        tasks.start(("host", host), report)
    user = Work(clients.account("user"), is_authenticated=True)
    await (clients.run(user, call()) if calls else call())
    await tasks.ended()
    assert max(rounds[len(rounds) // 2 :]) == pytest.approx(1000 * seconds, abs=1)
