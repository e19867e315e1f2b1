"""The operator's policy for tasks that fail."""

import asyncio
import os
import signal

from onezone_operator.background import Supervisor


async def test_a_loop_is_restarted_and_an_essential_task_stops_the_process(monkeypatch):
    signals = []
    monkeypatch.setattr(os, "kill", lambda *arguments: signals.append(arguments))
    divisors = [0, 1, 0]

    async def divide():
        _ = 1 / divisors.pop(0)

    tasks = Supervisor()
    idle = tasks.essential("idle", asyncio.sleep(60))
    await tasks.keep("loop", divide)
    await tasks.stop()
    assert idle.cancelled()
    assert (divisors, signals) == ([0], [])
    await asyncio.wait([tasks.essential("leadership", divide())])
    assert signals == [(os.getpid(), signal.SIGTERM)]
