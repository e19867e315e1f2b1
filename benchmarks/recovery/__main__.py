"""Measures a total loss: from a sealed backup on an empty machine to a compared zone.

The hosts are those of ``benchmarks.fleet``: the shipped agent on a simulated libvirt, reached over
real SSH, on the same CPUs as the server. They return the records that the lost zone wrote. After
the backup, 1 % of the VMs each are created, get a disk, and are terminated.
"""

import argparse
import sys
import tempfile
from pathlib import Path

from benchmarks import machine
from benchmarks.recovery.workload import Recovery, measure
from benchmarks.tables import Table
from lab.processes import BenchmarkError

VMS_MAX = 50_000
VMS_PER_HOST_MAX = 500

_ROWS = {
    "hosts": "{.hosts:,}",
    "VMs that differ": "{.differences:,}",
    "the sealed file, MB": "{.file_mb:.1f}",
    "`onedb restore` has ended, s": "{.restored:.1f}",
    "the server leads, s": "{.leading:.1f}",
    "the zone is compared, s": "{.compared:.1f}",
    "CPU of the commands and the server, s": "{.server_cpu_seconds:.1f}",
    "CPU of the simulated hosts, s": "{.hosts_cpu_seconds:.1f}",
    "the server's peak memory, MB": "{.peak_mb:.0f}",
}


def build_table(runs: list[Recovery]) -> Table:
    table = Table(
        "From a sealed backup to a compared zone",
        ("figure", *(f"{run.vms:,} VMs" for run in runs)),
        "Times count from the start of `onedb restore`.",
    )
    for name, form in _ROWS.items():
        table.add(name, *map(form.format, runs))
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.recovery", description=__doc__)
    parser.add_argument(
        "--vms", type=int, nargs="+", default=[1000, 10_000], help="default: %(default)s"
    )
    parser.add_argument("--vms-per-host", type=int, default=40, help="default: %(default)s")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if not all(1 < vms <= VMS_MAX for vms in asked.vms):
        parser.error(f"--vms must be between 2 and {VMS_MAX}")
    if not 1 <= asked.vms_per_host <= VMS_PER_HOST_MAX:
        parser.error(f"--vms-per-host must be between 1 and {VMS_PER_HOST_MAX}")
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    table = build_table([measure(vms, asked.vms_per_host) for vms in asked.vms])
    where.report("recovery", table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
