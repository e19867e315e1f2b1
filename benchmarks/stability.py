"""Does a zone keep its leader under load, on a slow network, on slow disks, and with IPv6?

The servers have their default settings, each in a network namespace. In most conditions, the zone
is idle for the first half, and 64 clients write in the second. The exit code is 1 if there was an
election or an automatic transfer of leadership, or if no server had the floating IP.
"""

import argparse
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import chain
from pathlib import Path

from benchmarks import machine
from benchmarks.generator import Outcome
from benchmarks.measure import Generator
from benchmarks.systems.on_machines import OnedOnMachines, running
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ms
from lab.processes import BenchmarkError, wait_until
from lab.zonelab.distance import Distance
from lab.zonelab.machines import become_root
from lab.zonelab.trouble import Trouble
from oned.raft.leader_state import Ending

CPUS = 2
CLIENTS = 64
SPINNERS_A_CPU = 2
SYNCS_MS = (900, 3000)
SAMPLE_SECONDS = 0.25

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


def transfers(zone: OnedOnMachines) -> int:
    """How often a leader has handed over, by the servers' logs."""
    return sum(zone.log(name).count(Ending.TRANSFERRED.value) for name in zone.listed())


@dataclass(frozen=True, slots=True)
class Condition:
    """What a zone has to bear. ``idle_share`` of the time passes before the clients begin."""

    title: str
    spinners: int = 0
    distance: Distance | None = None
    idle_share: float = 0.5
    sync_ms: int = 0
    ipv6: bool = False


@dataclass(frozen=True, slots=True)
class Trial:
    """``elections`` counts the new terms that no transfer began."""

    elections: int
    transfers: int
    seconds_without_address: float
    writes: Outcome

    @property
    def is_stable(self) -> bool:
        return not (self.elections or self.transfers or self.seconds_without_address)


def restart_followers(zone: OnedOnMachines) -> None:
    """Make the leader connect to its peers again, now that it has the floating IP."""
    for name in zone.listed().keys() - {zone.leader()}:
        zone.kill(name, signal.SIGTERM)
        wait_until(partial(zone.has_ended, name), "stopped")
        zone.restart()


def seconds_without_address(zone: OnedOnMachines, is_over: threading.Event) -> float:
    """Sample the machines until ``is_over``, and return for how long none had the floating IP."""
    samples = 0
    while not is_over.wait(SAMPLE_SECONDS):
        samples += not zone.holders()
    return samples * SAMPLE_SECONDS


def trial(condition: Condition, seconds: float) -> Trial:
    """Start a zone, and count its changes of leader in ``seconds``."""
    zone = OnedOnMachines(
        CLIENTS, condition.distance, ipv6=condition.ipv6, faulty_disks=condition.sync_ms > 0
    )
    is_over = threading.Event()
    with running(zone), ThreadPoolExecutor(1) as sampler:
        if condition.ipv6:
            restart_followers(zone)
            zone.switch_over()
        term, before = newest_term(zone), transfers(zone)
        zone.suffer(Trouble(slow_ms=condition.sync_ms))
        unheld = sampler.submit(seconds_without_address, zone, is_over)
        try:
            with spinning(condition.spinners, 2 * seconds):
                idle = seconds * condition.idle_share
                time.sleep(idle)
                load = zone.writes(zone.leader(), CLIENTS)
                outcome = Generator(load, seconds=seconds - idle).outcome()
        finally:
            is_over.set()
        zone.leader()  # a leader that has just stepped down has a successor now
        transferred = transfers(zone) - before
        return Trial(newest_term(zone) - term - transferred, transferred, unheld.result(), outcome)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.stability", description=__doc__)
    parser.add_argument(
        "--only", choices=("cpu", "writers", "network", "disks", "ipv6"), help="one condition"
    )
    parser.add_argument("--seconds", type=float, default=600, help="of each: %(default)s")
    parser.add_argument("--delay-ms", type=float, default=50, help="each way: %(default)s")
    parser.add_argument("--jitter-ms", type=float, default=50, help="more or less: %(default)s")
    parser.add_argument("--loss", type=float, default=0, help="share of packets: %(default)s")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if asked.write_table and asked.only:
        parser.error("--write-table needs all conditions")
    if asked.seconds <= 0 or not 0 <= asked.jitter_ms <= asked.delay_ms or not 0 <= asked.loss < 1:
        parser.error(
            "--seconds must be positive, --jitter-ms between 0 and --delay-ms, and --loss at least"
            " 0 and below 1"
        )
    become_root()
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
        where = machine.describe(Path(name), machine.pin(CPUS))
    cpus = len(where.cpus)
    spinners = SPINNERS_A_CPU * cpus
    conditions = {
        "cpu": [Condition(f"{spinners} busy processes on {cpus} CPUs", spinners=spinners)],
        "writers": [Condition(f"{CLIENTS} writing clients", idle_share=0)],
        "network": [
            Condition(
                f"{asked.delay_ms:g} ± {asked.jitter_ms:g} ms each way between servers"
                + (f", {asked.loss:.1%} lost" if asked.loss else ""),
                distance=Distance(asked.delay_ms / 1000, asked.jitter_ms / 1000, asked.loss),
            )
        ],
        "disks": [
            Condition(f"syncs of {sync_ms / 1000:g} s on all servers", sync_ms=sync_ms)
            for sync_ms in SYNCS_MS
        ],
        "ipv6": [Condition("an IPv6 floating IP, after a switchover", ipv6=True)],
    }
    chosen = conditions[asked.only] if asked.only else chain(*conditions.values())
    found = {condition.title: trial(condition, asked.seconds) for condition in chosen}
    table = Table(
        f"Stability, {asked.seconds:g} s each",
        (
            *("condition", "elections", "automatic transfers", "s without floating IP"),
            *("writes/s", "p50 ms", "p99 ms", "longest ms", "failed calls"),
        ),
    )
    for title, each in found.items():
        writes = each.writes
        times = map(ms, (writes.p50, writes.p99, writes.longest))
        changes = str(each.elections), str(each.transfers), f"{each.seconds_without_address:g}"
        table.add(title, *changes, f"{writes.rate:,.0f}", *times, str(writes.failed))
    where.report("stability", table, write=asked.write_table)
    return 0 if all(result.is_stable for result in found.values()) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
