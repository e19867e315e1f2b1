"""The lag monitor wakes a server often only while its metrics are read."""

import asyncio
import time
from types import SimpleNamespace

from oned.telemetry.loop_lag import LagMonitor


class Loop:
    """An event loop with a simulated clock, and only timers."""

    def __init__(self):
        self.now = 1000.0
        self.timers = []

    def time(self):
        return self.now

    def call_later(self, seconds, callback, argument):
        self.timers.append(timer := (self.now + seconds, callback, argument))
        return SimpleNamespace(cancel=lambda: self.timers.remove(timer))

    def count_wakeups(self, seconds):
        end = self.now + seconds + 0.001
        count = 0
        while self.timers and self.timers[0][0] < end:
            self.now, callback, argument = self.timers.pop(0)
            callback(argument)
            count += 1
        return count


def test_the_rate_is_high_only_for_ten_minutes_after_a_scrape(monkeypatch):
    loop = Loop()
    with monkeypatch.context() as patch:
        patch.setattr(asyncio, "get_running_loop", lambda: loop)
        patch.setattr(time, "monotonic", loop.time)
        monitor = LagMonitor(lambda _seconds: None)
        monitor.start()
        assert loop.count_wakeups(10) == 20
        monitor.note_scrape()
        assert loop.count_wakeups(10) == 100
        loop.count_wakeups(600)
        assert loop.count_wakeups(10) == 20
        monitor.stop()
        monitor.note_scrape()
        assert not loop.timers
