"""The time and memory that ``onedb import`` needs for 20,000 VMs, from SQLite and from a dump.

Each VM has two disks, a NIC, a context and two history records: about 5 KB for each of its three
bodies. The dump is written by the real ``mariadb-dump``.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from multiprocessing import get_context
from pathlib import Path

from benchmarks import machine
from lab import mariadb
from lab.opennebula import Database
from lab.processes import BenchmarkError

_VMS_PER_HOST, _VMS_PER_USER, _VMS_PER_NETWORK = 40, 100, 200
_OF_CONTEXT = "DNS ROUTES EXTERNAL GATEWAY IP IP6 IP6_GATEWAY MAC MASK METHOD METRIC MTU NETWORK"
_STATES = ("RUNNING", "RUNNING", "RUNNING", "POWEROFF", "UNDEPLOYED")


def build(vms: int) -> Database:
    source = Database()
    hosts = [source.host(f"node-{it}") for it in range(vms // _VMS_PER_HOST + 1)]
    users = [source.user(f"user-{it}", "secret") for it in range(vms // _VMS_PER_USER + 1)]
    networks = [
        source.network(f"net-{it}", ip=f"10.{it // 256}.{it % 256}.1", size=250, vn_mad="fw")
        for it in range(vms // _VMS_PER_NETWORK + 1)
    ]
    images = [source.image(f"image-{it}") for it in range(200)]
    for number in range(vms):
        context = {f"ETH0_{name}": f"10.{number}" for name in _OF_CONTEXT.split()}
        context |= {"DISK_ID": "2", "TARGET": "hda", "NETWORK": "YES", "SSH_PUBLIC_KEY": "A" * 400}
        context["PASSWORD"] = source.encrypt(f"secret-{number}")
        graphics = {"TYPE": "vnc", "LISTEN": "0.0.0.0", "PORT": 5900 + number}
        source.vm(
            f"vm-{number}",
            host=hosts[number // _VMS_PER_HOST],
            images=[images[number % 100], images[100 + number % 100]],
            networks=[networks[number // _VMS_PER_NETWORK]],
            state=_STATES[number % len(_STATES)],
            spec={"CONTEXT": context, "GRAPHICS": graphics},
            owner=users[number // _VMS_PER_USER],
            records=2,
        )
    return source


def write(directory: Path, vms: int) -> None:
    """Write the sources, in a process of its own so that its memory is not measured."""
    source = build(vms)
    (directory / "one_key").write_text(source.one_key)
    source.write_sqlite(directory / "one.db")
    server = mariadb.MariaDB(directory / "mariadb", "--innodb-flush-log-at-trx-commit=0")
    try:
        server.start()
        source.write_mysql(server, "opennebula")
        server.dump("opennebula", f"--result-file={directory / 'one.sql'}")
    finally:
        server.end()


def measure(directory: Path, name: str) -> tuple[float, float, float]:
    """Import into a new server's database, and return seconds, CPU seconds and peak MB."""
    location = directory / f"zone-from-{name}"
    (location / "etc").mkdir(parents=True)
    (location / "etc" / "oned.conf").touch()
    command = [str(Path(sys.executable).with_name("onedb")), "import", name, "--one-key", "one_key"]
    environment = {**os.environ, "ONE_LOCATION": str(location), "HOME": str(location)}
    began, before, kilobytes = time.monotonic(), os.times(), 0
    with subprocess.Popen(command, cwd=directory, env=environment) as process:
        while process.poll() is None:
            kilobytes = max(kilobytes, _memory_kb(process.pid))
            time.sleep(0.25)
    if process.returncode:
        raise BenchmarkError(f"the import of {name} failed")
    cpu_seconds = sum(os.times()[2:4]) - sum(before[2:4])
    return time.monotonic() - began, cpu_seconds, kilobytes / 1024


def _memory_kb(pid: int) -> int:
    """Sum the peak resident memory of a process and its children. Shared pages count for each."""
    try:
        peak = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    except OSError:
        return 0
    return int(peak[1] if peak else 0) + sum(_memory_kb(int(child)) for child in children)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--vms", type=int, default=20_000, choices=range(50_001), metavar="N")
    vms = parser.parse_args().vms
    with tempfile.TemporaryDirectory(prefix="bench-import-") as made:
        directory = Path(made)
        print("\n".join(machine.describe(directory, machine.pin(2)).lines()))
        with get_context("spawn").Pool(1) as pool:
            pool.apply(write, (directory, vms))
        for name in ("one.db", "one.sql"):
            seconds, cpu_seconds, megabytes = measure(directory, name)
            print(
                f"{name} ({(directory / name).stat().st_size >> 20} MB), {vms} VMs:"
                f" {seconds:.1f} s, {cpu_seconds:.1f} s of CPU, {megabytes:.0f} MB",
                flush=True,
            )


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")
