"""``make bench WHAT=operator``: measures the operator with many zones, and with many fixtures."""

import argparse
import asyncio
import sys
import tempfile
import time
from pathlib import Path

from benchmarks import machine
from benchmarks.scale import bench, fixtures
from lab.goprograms import KUBERNETES
from lab.processes import BenchmarkError


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.scale", description=__doc__)
    parser.add_argument(
        "--zones",
        type=int,
        nargs="+",
        default=[bench.Plan().zones],
        help="a run for each number; 0 skips them: %(default)s",
    )
    parser.add_argument(
        "--fixtures", type=int, default=fixtures.COUNT, help="0 skips them: %(default)s"
    )
    parser.add_argument("--idle-seconds", type=float, default=bench.Plan().idle_seconds)
    parser.add_argument("--cpus", type=int, default=2, help="CPUs for all of it: %(default)s")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    KUBERNETES.binary()
    started = time.monotonic()
    cpus = machine.pin(asked.cpus)
    with tempfile.TemporaryDirectory() as name:
        found = machine.describe(Path(name), cpus)
    plans = [bench.Plan(zones, idle_seconds=asked.idle_seconds) for zones in asked.zones if zones]
    tables = [bench.tables(asyncio.run(bench.measure(plan))) for plan in plans]
    tables += [fixtures.measure(asked.fixtures, asked.idle_seconds)] if asked.fixtures else []
    found.report("operator", *tables, write=asked.write_table)
    print(f"bench-operator: {(time.monotonic() - started) / 60:.0f} minutes")


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"bench-operator: {error}")
