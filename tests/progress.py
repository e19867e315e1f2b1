"""A pytest plugin that reports each test as it ends, so that an interrupted run loses nothing."""

import csv
from pathlib import Path

import pytest


class Progress:
    """Prints each failure at once, and appends the time of each test's phases to a CSV file."""

    def __init__(self, config: pytest.Config, times: Path) -> None:
        self._config = config
        self._times = times

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record a test's setup, call or teardown, and print its traceback if it failed."""
        with self._times.open("a", newline="") as file:
            row = (f"{report.duration:.2f}", report.when, report.outcome, report.nodeid)
            csv.writer(file, lineterminator="\n").writerow(row)
        if report.failed:
            terminal = self._config.get_terminal_writer()
            terminal.line(f"\nFAILED in {report.when}: {report.nodeid}\n{report.longreprtext}")
            terminal.flush()
