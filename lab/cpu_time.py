"""Reads how the machine's CPU time has been used."""

import os
from contextlib import suppress
from pathlib import Path

_TICKS = os.sysconf("SC_CLK_TCK")
_STATES = ("user", "nice", "system", "idle", "iowait", "irq", "softirq")


def busy_seconds() -> float:
    """Return the CPU time that all processes have used since boot, on the CPUs that we may use."""
    return _seconds_in("user", "nice", "system", "irq", "softirq")


def spare_seconds() -> float:
    """Return a clock that stands still while processes of normal priority occupy all our CPUs.

    On this clock, a process under ``nice`` times out if it blocks or loops, but not if it starves.
    """
    return _seconds_in("nice", "idle", "iowait") / len(os.sched_getaffinity(0))


def session_seconds(session: int) -> float:
    """Return the CPU time of a session's processes, and of the children that they have reaped."""
    ticks = 0
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended.
            fields = (process / "stat").read_bytes().rpartition(b")")[2].split()
            if int(fields[3]) == session:
                ticks += sum(map(int, fields[11:15]))
    return ticks / _TICKS


def _seconds_in(*states: str) -> float:
    """Return the time that the CPUs which we may use have spent in these states since boot."""
    cpus = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
    columns = [1 + _STATES.index(state) for state in states]
    return sum(int(row[column]) for row in rows if row[0] in cpus for column in columns) / _TICKS
