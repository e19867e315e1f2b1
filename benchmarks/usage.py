"""The server's CPU time for accounting and showback, as a ratio to release 0.7 in the same run.

Each release imports the zone of ``benchmarks.importing`` and serves it. The servers are asked in
turns. Then this code alone answers a year's showback in a larger zone. The exit code is 1 if a
ratio is above a quarter, or the year takes more than ten seconds.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from multiprocessing import get_context
from pathlib import Path
from statistics import median

from benchmarks import importing, machine
from benchmarks.tables import Table
from lab import history
from lab.processes import BenchmarkError, Child, free_ports
from oned.cli.client import Client

BASELINE = "3b49096d"
RATIO_MAX = 0.25
YEAR_SECONDS_MAX = 10

_SESSION = "oneadmin:opennebula"
_PRICES = "DEFAULT_COST = [ CPU_COST = 0.02, MEMORY_COST = 0.00001, DISK_COST = 0.0000002 ]"


@dataclass(frozen=True)
class _Server:
    client: Client
    pid: int

    def measure(self, method: str, *arguments: int) -> tuple[float, float, str]:
        """Make a call, and return the server's CPU time, the elapsed time and the answer."""
        used, began = self._cpu_seconds(), time.monotonic()
        answer = str(self.client.call(f"one.vmpool.{method}", *arguments))
        return self._cpu_seconds() - used, time.monotonic() - began, answer

    def _cpu_seconds(self) -> float:
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def _write_source(path: Path, vms: int) -> None:
    source = importing.build(vms)
    path.with_suffix(".key").write_text(source.one_key)
    source.write_sqlite(path)


@contextmanager
def _serving(directory: Path, checkout: Path, vms: int) -> Iterator[_Server]:
    """Import a zone with the code of ``checkout``, and serve it."""
    source = directory / f"source-{vms}.db"
    if not source.exists():
        with get_context("spawn").Pool(1) as pool:
            pool.apply(_write_source, (source, vms))
    home = directory / f"{checkout.name}-{vms}"
    port, admin_port = free_ports(2)
    (home / "etc").mkdir(parents=True, exist_ok=True)
    (home / "one_auth").write_text(_SESSION)
    (home / "etc" / "oned.conf").write_text(
        f"LISTEN_ADDRESS = 127.0.0.1\nPORT = {port}\n{_PRICES}\n"
        f"ADMIN = [ LISTEN_ADDRESS = 127.0.0.1, PORT = {admin_port} ]\n"
    )
    environment = {"ONE_LOCATION": str(home), "ONE_AUTH": str(home / "one_auth")}
    environment["PYTHONPATH"] = str(checkout / "oned" / "src")
    if not (home / "var" / "one.db").exists():
        onedb = Path(sys.executable).with_name("onedb")
        command: list[str | Path] = [
            onedb,
            "import",
            source,
            "--one-key",
            source.with_suffix(".key"),
        ]
        subprocess.run(command, env=os.environ | environment, check=True, capture_output=True)
    client = Client(f"http://127.0.0.1:{port}/RPC2", _SESSION)
    server = Child([sys.executable, "-m", "oned", "serve"], home / "oned.log", environment)
    try:
        server.start()
        client.wait_until_reachable(120)
        yield _Server(client, server.pid)
    finally:
        server.end()


def _months(count: int) -> tuple[int, ...]:
    """Return the API's arguments for the last ``count`` months that have ended."""
    today = time.gmtime()
    last = 12 * today.tm_year + today.tm_mon - 2
    return tuple(it for at in (last - count + 1, last) for it in (at % 12 + 1, at // 12))


def compare(directory: Path, vms: int, runs: int) -> tuple[Table, bool]:
    """Return the medians of both releases, and whether all ratios are within the limit."""
    (earlier := directory / BASELINE).mkdir(exist_ok=True)
    history.extract(BASELINE, earlier, "oned/src")
    table = Table(
        f"The server's CPU time with {vms:,} VMs, median of {runs}",
        ("call", "answer", "0.7", "now", "ratio"),
    )
    calls = {
        ("all accounting records", "accounting"): (-2, -1, -1),
        ("a month's showback", "showback"): (-2, *_months(1)),
    }
    is_met = True
    with _serving(directory, earlier, vms) as old, _serving(directory, history.ROOT, vms) as new:
        old.measure("calculateshowback", *_months(1))
        for (name, method), arguments in calls.items():
            turns = [[it.measure(method, *arguments) for it in (old, new)] for _ in range(runs)]
            former, answer = (text for _, _, text in turns[0])
            # Each release's import adds its own attributes to the VMs, so only bills are equal.
            if former.count("<SEQ>") != answer.count("<SEQ>") or (
                method == "showback" and former != answer
            ):
                raise BenchmarkError(f"the releases answer differently for {name}")
            before, after = (median(turn[side][0] for turn in turns) for side in (0, 1))
            figures = (f"{1000 * seconds:,.0f} ms" for seconds in (before, after))
            table.add(name, f"{len(answer) / 1e6:.1f} MB", *figures, f"{after / before:.2f}")
            is_met &= after <= RATIO_MAX * before
    return table, is_met


def a_year(directory: Path, vms: int) -> tuple[Table, bool]:
    """Return the time of a year's showback, and whether it is within the limit."""
    table = Table(f"A year's showback with {vms:,} VMs", ("bills", "server's CPU time", "elapsed"))
    with _serving(directory, history.ROOT, vms) as server:
        used, elapsed, answer = server.measure("showback", -2, *_months(12))
    table.add(f"{answer.count('</SHOWBACK>'):,}", f"{used:.1f} s", f"{elapsed:.1f} s")
    return table, elapsed <= YEAR_SECONDS_MAX


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.usage", description=__doc__)
    parser.add_argument("--vms", type=int, default=5000, help="to compare, or 0: %(default)s")
    parser.add_argument("--year-vms", type=int, default=20_000, help="or 0: %(default)s")
    parser.add_argument("--runs", type=int, default=5, help="of each side: %(default)s")
    parser.add_argument("--keep", type=Path, help="a directory that keeps the zones for later runs")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bench-usage-") as made:
        directory = (asked.keep or Path(made)).absolute()
        directory.mkdir(exist_ok=True)
        where = machine.describe(directory, machine.pin(2))
        results = [compare(directory, asked.vms, asked.runs)] if asked.vms else []
        results += [a_year(directory, asked.year_vms)] if asked.year_vms else []
    where.report("usage", *(table for table, _ in results), write=asked.write_table)
    return 0 if all(is_met for _, is_met in results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
