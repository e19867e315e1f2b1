"""Measures a large zone, and a smaller one of an earlier commit on the same machine."""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from pathlib import Path

from benchmarks import machine
from benchmarks.large_zone import paired, workload
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from benchmarks.targets import Values
from lab import history, results
from lab.processes import BenchmarkError


def measure(checkout: Path, *, hosts: int, vms: int, kills: int) -> Values:
    """Run the workload against the servers of a source tree."""
    os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        zone = Oned()
        try:
            zone.start(Path(folder))
            return workload.run(zone, hosts=hosts, vms=vms, kills=kills)
        finally:
            zone.stop()


def judge(table: Table, old: Values, new: Values) -> None:
    """Add a row for each figure, with its target."""
    for title, name, sign, bound, rule in (
        ("`vm.allocate`/s, first fifth", "fifth 1", "≥", 2.5 * old["fifth 1"], "2.5 x old"),
        ("`vm.allocate`/s, last fifth", "fifth 5", "≥", 0.8 * new["fifth 1"], "0.8 x first"),
        ("log entry of the first VM, kB", "first entry", "", 0, ""),
        (
            "log entry of the last VM, kB",
            "last entry",
            "≤",
            1.5 * new["first entry"],
            "1.5 x first",
        ),
        ("release to RUNNING, VMs/s", "running", "≥", 3 * old["running"], "3 x old"),
        ("stored size of a VM, kB", "body", "", 0, ""),
        ("`vmpool.info` of 2,000 VMs, ms", "page", "≤", old["page"] / 25, "old / 25"),
        ("`vmpool.info` of all, ms", "list", "≤", 12 * new["page"], "12 x 2,000 VMs"),
        ("`vm.info`, ms", "vm", "≤", old["vm"], "old"),
        ("`hostpool.info` per 125 hosts, ms", "hosts", "≤", old["hosts"] / 2, "old / 2"),
        ("peak memory of a server, MB", "memory", "≤", 300, "300"),
        ("failover, empty, s", "empty failover", "", 0, ""),
        ("failover, full, s", "failover", "≤", 1.5 * new["empty failover"], "1.5 x empty"),
        ("terms that ended under load", "terms", "≤", 0, "0"),
    ):
        is_met = new[name] >= bound if sign == "≥" else new[name] <= bound
        verdict = (f"{sign} {rule}", "met" if is_met else "**missed**") if sign else ()
        table.add(title, *(f"{float(f'{it[name]:.3g}'):,g}" for it in (old, new)), *verdict)


def compare_cpu(commit: str, *, hosts: int, vms: int) -> Table:
    """Give this code and an earlier commit the same work, and compare their CPU time."""
    with tempfile.TemporaryDirectory(prefix="oned-earlier-") as folder:
        history.extract(commit, Path(folder), "oned/src")
        old, new = paired.run((Path(folder), history.ROOT), hosts=hosts, vms=vms)
    title = f"CPU ms of three servers for each call, {hosts:,} hosts and {vms:,} VMs"
    table = Table(title, ("call", commit, "this code", "ratio"))
    for name, cost in new.items():
        table.add(name, f"{old[name]:.3g}", f"{cost:.3g}", f"{cost / old[name]:.2f}")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.large_zone", description=__doc__)
    parser.add_argument("--hosts", type=int, default=1250, help="on both sides: %(default)s")
    parser.add_argument("--vms", type=int, default=20_000, help="of this code: %(default)s")
    parser.add_argument("--against", default="e20b589", help="the earlier commit: %(default)s")
    parser.add_argument("--old-vms", type=int, default=workload.PAGE, help="its VMs: %(default)s")
    parser.add_argument("--kills", type=int, default=5, help="for each failover: %(default)s")
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    how.add_argument("--cpu", action="store_true", help="compare CPU time, on a busy machine")
    asked = parser.parse_args()
    if asked.cpu and asked.vms >= paired.TURNS and asked.hosts > 0:
        print(compare_cpu(asked.against, hosts=asked.hosts, vms=asked.vms))
        return
    if min(asked.vms, asked.old_vms) < workload.PAGE or min(asked.hosts, asked.kills) < 1:
        parser.error(f"each side needs at least {workload.PAGE} VMs, one host and one kill")
    with tempfile.TemporaryDirectory(prefix="oned-earlier-") as folder:
        where = machine.describe(Path(folder), machine.pin(2))
        history.extract(asked.against, Path(folder), "oned/src")
        old = measure(Path(folder), hosts=asked.hosts, vms=asked.old_vms, kills=asked.kills)
    new = measure(history.ROOT, hosts=asked.hosts, vms=asked.vms, kills=asked.kills)
    sides = f"{asked.against} (old), {asked.old_vms:,} VMs", f"{asked.vms:,} VMs"
    table = Table(f"Three servers, {asked.hosts:,} hosts", ("figure", *sides, "target", ""))
    judge(table, old, new)
    print(text := "\n".join([*where.lines(), "", str(table)]))
    if asked.write_table:
        results.save(results.BENCHMARKS / "scale.md", text)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
