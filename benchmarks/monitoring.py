"""Measures the CPU time and memory that three real servers need to sample a large zone.

The hosts are dummies. Decoding the reports of real ones is measured apart, and added to the leader.
"""

import argparse
import asyncio
import json
import sqlite3
import sys
import tempfile
import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from benchmarks import machine
from benchmarks.large_zone.workload import Leader, peak_mb
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from lab.processes import BenchmarkError, cpu_seconds, wait_until
from oned.agent.protocol.usage import DomainUsage
from oned.controller.drivers.dummy import DummyConnection
from oned.controller.drivers.ssh import replies
from oned.resources.hosts.model import Host
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement
from oned.resources.vms.model import Vm
from oned.storage.inspection import read_only

INTERVAL_SECONDS = 30
ROUNDS = 3
VMS_PER_HOST = 16


def fill(zone: Oned, hosts: int) -> None:
    """Start one VM, and copy it and its host in the stopped servers: the API would take minutes."""
    leader = Leader(zone)
    leader.calls("host.allocate", [("host-0", "dummy", "dummy", 0)])
    leader.calls("vm.allocate", [("CPU=0.1 MEMORY=128", False)])
    files = list(zone.directory.glob("*/var/one.db"))
    wait_until(lambda: all(_counts(files, "vm_pool WHERE lcm_state = 3")), "a running VM", 60)
    multiply(zone, hosts)


def multiply(zone: Oned, hosts: int) -> None:
    """Restart the servers with copies of their only host and VM."""
    files = list(zone.directory.glob("*/var/one.db"))
    zone.stop()
    for path in files:
        with closing(sqlite3.connect(path)) as database, database:
            _multiply(database, hosts)
    zone.up(len(files))


def _multiply(database: sqlite3.Connection, hosts: int) -> None:
    host = Host.parse(*database.execute("DELETE FROM host_pool RETURNING body").fetchone())
    vm = Vm.parse(*database.execute("DELETE FROM vm_pool RETURNING body").fetchone())
    home = Placement(*database.execute("DELETE FROM placements RETURNING *").fetchone())
    for hid in range(hosts):
        ids = range(hid * VMS_PER_HOST, (hid + 1) * VMS_PER_HOST)
        copy = replace(host, oid=hid, name=f"host-{hid}", vms=set(ids))
        database.execute(*Host.KIND.rows.insert(copy.row()))
        for oid in ids:
            database.execute(*Vm.KIND.rows.insert(replace(vm, oid=oid).row()))
            database.execute(*PLACEMENTS.insert(home._replace(vm=oid, host_id=hid)))


def _counts(files: list[Path], rows: str) -> list[int]:
    counts = []
    for path in files:
        with read_only(path) as database:
            counts.append(database.execute(f"SELECT count(*) FROM {rows}").fetchall()[0][0])
    return counts


async def decoding_seconds(hosts: int) -> float:
    """Return the CPU time to decode and validate one report of each host."""
    reports = DummyConnection("host").reports(hypervisor="kvm", datastores="", interval_seconds=1)
    report, names = await anext(reports), [f"one-{oid}" for oid in range(VMS_PER_HOST)]
    used = {**dict.fromkeys(DomainUsage.__annotations__, 2**40), "disks": {"0": 2048, "1": 1}}
    usage = {**report["usage"], "domains": dict.fromkeys(names, used)}
    full = {**report, "usage": usage, "domains": dict.fromkeys(names, "0" * 36)}
    line, started = f"{json.dumps({'id': 1, 'report': full})}\n".encode(), time.process_time()
    for _ in range(hosts):
        replies.parse(line)
    return time.process_time() - started


def measure(zone: Oned, hosts: int) -> Table:
    """Measure whole processes, including Raft and the other work on reports."""
    vms, pids = hosts * VMS_PER_HOST, zone.pids()
    decoding = ROUNDS * asyncio.run(decoding_seconds(hosts))
    time.sleep(1.5 * INTERVAL_SECONDS)
    files = [zone.directory / name / "var" / "monitoring.db" for name in pids]
    leader, saved = zone.leader(), _counts(files, "samples WHERE kind = 1")
    before = {name: cpu_seconds([pid]) for name, pid in pids.items()}
    time.sleep(ROUNDS * INTERVAL_SECONDS)
    used = {name: cpu_seconds([pid]) - before[name] for name, pid in pids.items()}
    if zone.leader() != leader:
        raise BenchmarkError("the leader changed during the measurement")
    table = Table(
        f"A sample every {INTERVAL_SECONDS} s of {vms:,} VMs on {hosts:,} hosts",
        ("server", "samples saved", "% of a core", "peak MB"),
    )
    for name, old, new in zip(pids, saved, _counts(files, "samples WHERE kind = 1"), strict=True):
        if new - old < (ROUNDS - 1) * vms:
            raise BenchmarkError(f"{name} saved only {new - old} samples")
        # By the samples saved, so that a server that falls behind does not look cheaper.
        seconds = (new - old) / vms * INTERVAL_SECONDS
        percent = 100 * (used[name] + (decoding if name == leader else 0)) / seconds
        role = "leader" if name == leader else "follower"
        table.add(role, f"{new - old:,}", f"{percent:.1f}", f"{peak_mb(pids[name]):.0f}")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.monitoring", description=__doc__)
    parser.add_argument("--hosts", type=int, default=1250, help="with 16 VMs each: %(default)s")
    if (hosts := parser.parse_args().hosts) < 1:
        parser.error("it needs at least one host")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        print("\n".join(machine.describe(Path(folder), machine.pin(2)).lines()))
        zone = Oned()
        try:
            zone.start(Path(folder))
            fill(zone, hosts)
            print(measure(zone, hosts))
        finally:
            zone.stop()


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
