"""Does a zone keep its leader on saturated CPUs, and on a slow network?

The servers have their default timers. In each trial the zone is idle for the first half, and 64
clients write in the second. The exit code is 1 if there was an election.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks import machine
from benchmarks.generator import Outcome
from benchmarks.measure import Generator
from benchmarks.systems.distant import DistantOned
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ms
from lab.processes import BenchmarkError, wait_until

CPUS = 2
CLIENTS = 64
SPINNERS_A_CPU = 2

_SPIN = """
import sys, time
end = time.monotonic() + float(sys.argv[1])
while time.monotonic() < end:
    pass
"""


@contextmanager
def spinning(count: int, seconds: float) -> Iterator[None]:
    """Keep processes busy inside the block, for ``seconds`` at most.

    Each has its own session, like a server, because Linux may share the CPUs between sessions.
    """
    command = [sys.executable, "-c", _SPIN, str(seconds)]
    spinners = [subprocess.Popen(command, start_new_session=True) for _ in range(count)]
    try:
        yield
    finally:
        for spinner in spinners:
            spinner.kill()
            spinner.wait()


def newest_term(zone: Oned) -> int:
    """The highest term of any server, once all have answered."""
    terms: dict[str, int] = {}

    def all_have_answered() -> bool:
        for name in zone.listed().keys() - terms.keys():
            if status := zone.status(name):
                terms[name] = status["term"]
        return terms.keys() == zone.listed().keys()

    wait_until(all_have_answered, "answering")
    return max(terms.values())


def trial(zone: Oned, seconds: float, *, spinners: int = 0) -> tuple[int, Outcome]:
    """Start a zone, and return how many elections it began in ``seconds``, and its writes."""
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
        try:
            zone.start(Path(name))
            term = newest_term(zone)
            with spinning(spinners, 2 * seconds):
                time.sleep(seconds / 2)
                load = zone.writes(zone.leader(), CLIENTS)
                outcome = Generator(load, seconds=seconds / 2).outcome()
            zone.leader()  # a leader that has just stepped down has a successor now
            return newest_term(zone) - term, outcome
        finally:
            zone.stop()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.stability", description=__doc__)
    parser.add_argument("--only", choices=("cpu", "network"), help="one of the two trials")
    parser.add_argument("--seconds", type=float, default=600, help="of each trial: %(default)s")
    parser.add_argument("--delay-ms", type=float, default=50, help="each way: %(default)s")
    parser.add_argument("--jitter-ms", type=float, default=50, help="more or less: %(default)s")
    asked = parser.parse_args()
    if asked.seconds <= 0 or not 0 <= asked.jitter_ms <= asked.delay_ms:
        parser.error("--seconds must be positive, and --jitter-ms between 0 and --delay-ms")
    cpus = len(machine.pin(CPUS))
    found = {}
    if asked.only != "network":
        spinners = SPINNERS_A_CPU * cpus
        name = f"{spinners} busy processes on {cpus} CPUs"
        found[name] = trial(Oned(), asked.seconds, spinners=spinners)
    if asked.only != "cpu":
        name = f"{asked.delay_ms:g} ± {asked.jitter_ms:g} ms each way between servers"
        zone = DistantOned(asked.delay_ms / 1000, asked.jitter_ms / 1000)
        found[name] = trial(zone, asked.seconds)
    table = Table(
        f"Stability, {asked.seconds:g} s each",
        ("trial", "elections", "writes/s", "p50 ms", "p99 ms", "longest ms", "failed calls"),
    )
    for name, (elections, writes) in found.items():
        times = map(ms, (writes.p50, writes.p99, writes.longest))
        table.add(name, str(elections), f"{writes.rate:,.0f}", *times, str(writes.failed))
    print(table)
    return 1 if any(elections for elections, _ in found.values()) else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
