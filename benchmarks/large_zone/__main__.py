"""Measures a zone while it grows, or compares its CPU time or speed with an earlier commit's."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from benchmarks import machine
from benchmarks.large_zone import paired, report, speed, stages, workload
from benchmarks.plan import Values
from benchmarks.tables import Table
from lab import history
from lab.processes import BenchmarkError


def compare_cpu(commit: str, *, hosts: int, vms: int) -> Table:
    """Give this code and an earlier commit the same work, and compare their CPU time."""
    with tempfile.TemporaryDirectory(prefix="oned-earlier-") as folder:
        history.extract(commit, Path(folder), "oned/src")
        old, new = paired.run((Path(folder), history.ROOT), hosts=hosts, vms=vms)
    title = f"CPU ms of three servers for each call, {hosts:,} hosts and {vms:,} VMs"
    return _ratios(Table(title, ("call", commit, "this code", "ratio")), old, new)


def compare_speed(commit: str, directory: Path, size: stages.Size) -> Table:
    """Time this code and an earlier commit on copies of a zone, which stays in ``directory``."""
    seed = directory / f"{commit}-{size.hosts}-{size.vms}"
    with tempfile.TemporaryDirectory(prefix="oned-earlier-") as folder:
        history.extract(commit, Path(folder), "oned/src")
        old, new = speed.run((Path(folder), history.ROOT), seed, size)
    title = f"Three servers, {size.hosts:,} hosts and {size.vms:,} VMs"
    return _ratios(Table(title, ("figure", commit, "this code", "ratio")), old, new)


def _ratios(table: Table, old: Values, new: Values) -> Table:
    for name, cost in new.items():
        table.add(
            name, f"{old[name]:.3g}", f"{cost:.3g}", f"{cost / old[name]:.2f}" if old[name] else "-"
        )
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.large_zone", description=__doc__)
    parser.add_argument("--hosts", type=int, default=5000, help="default: %(default)s")
    parser.add_argument("--vms", type=int, default=100_000, help="default: %(default)s")
    parser.add_argument("--kills", type=int, default=7, help="for each failover: %(default)s")
    parser.add_argument("--keep", type=Path, help="a directory from which a later run continues")
    parser.add_argument("--again", action="store_true", help="measure the kept full zone again")
    parser.add_argument(
        "--against", default=history.LAST_RELEASE, help="for --cpu, --speed: %(default)s"
    )
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--cpu", action="store_true", help="compare CPU time, on a busy machine")
    how.add_argument("--speed", action="store_true", help="compare rates, on a quiet machine")
    asked = parser.parse_args()
    if asked.vms < paired.TURNS or min(asked.hosts, asked.kills) < 1:
        parser.error(f"it needs at least {paired.TURNS} VMs, one host and one kill")
    if asked.vms > workload.VMS_PER_HOST_MAX * asked.hosts:
        parser.error(f"a host has room for {workload.VMS_PER_HOST_MAX} VMs")
    if asked.again and not asked.keep:
        parser.error("--again needs --keep")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The servers must be stopped.
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        directory = (asked.keep or Path(folder)).absolute()
        directory.mkdir(parents=True, exist_ok=True)
        # The CPUs of a shared machine differ in speed, so for --cpu both zones get the same one.
        where = machine.describe(directory, machine.pin(1 if asked.cpu else 2))
        size = stages.Size(asked.hosts, asked.vms, asked.kills)
        if asked.cpu:
            name, table = "scale-cpu", compare_cpu(asked.against, hosts=size.hosts, vms=size.vms)
        elif asked.speed:
            name, table = "scale-speed", compare_speed(asked.against, directory, size)
        else:
            name, table = "scale", report.table(stages.run(directory, size, again=asked.again))
    where.report(name, table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
    except KeyboardInterrupt:
        sys.exit("benchmarks: interrupted. With --keep, the same command continues")
