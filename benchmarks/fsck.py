"""The time and memory that ``onedb fsck`` needs for 20,000 VMs, beside a running server.

The zone is the one of ``benchmarks.importing``. A client writes ten times a second meanwhile.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from multiprocessing import get_context
from pathlib import Path
from statistics import median

from benchmarks import importing, machine
from lab.processes import BenchmarkError, Child, free_ports
from oned.cli.client import Client

_SESSION = "oneadmin:opennebula"
_ONEDB = Path(sys.executable).with_name("onedb")


def _write_source(directory: Path, vms: int) -> None:
    source = importing.build(vms)
    (directory / "old_key").write_text(source.one_key)
    source.write_sqlite(directory / "old.db")


def _create_zone(directory: Path, vms: int, environment: dict[str, str]) -> None:
    (directory / "one_auth").write_text(_SESSION)
    with get_context("spawn").Pool(1) as pool:
        pool.apply(_write_source, (directory, vms))
    command = [str(_ONEDB), "import", "old.db", "--one-key", "old_key"]
    subprocess.run(command, cwd=directory, env=os.environ | environment, check=True)


def _measure(client: Client, environment: dict[str, str], words: str, code: int) -> None:
    """Run a command and print its figures."""
    began, waits, pid = time.monotonic(), list[float](), 0
    with subprocess.Popen([_ONEDB, *words.split()], env=os.environ | environment) as process:
        while not pid:
            time.sleep(0.1)
            sent = time.monotonic()
            client.call("one.cluster.update", 0, f"NOTE={len(waits)}", 1)
            waits.append(1000 * (time.monotonic() - sent))
            pid, status, usage = os.wait4(process.pid, os.WNOHANG)
    if os.waitstatus_to_exitcode(status) != code:
        raise BenchmarkError(f"onedb {words} did not end with {code}")
    seconds, megabytes = time.monotonic() - began, usage.ru_maxrss / 1024
    print(
        f"onedb {words}: {seconds:.1f} s, {usage.ru_utime + usage.ru_stime:.1f} s of CPU,"
        f" {megabytes:.0f} MB; writes take {median(waits):.0f} ms, at most {max(waits):.0f} ms",
        flush=True,
    )


def run(directory: Path, vms: int) -> None:
    """Measure both kinds of check, and a repair, which checks twice."""
    port, admin_port = free_ports(2)
    client = Client(f"http://127.0.0.1:{port}/RPC2", _SESSION)
    (directory / "etc").mkdir(exist_ok=True)
    (directory / "etc" / "oned.conf").write_text(
        f"LISTEN_ADDRESS = 127.0.0.1\nPORT = {port}\n"
        f"ADMIN = [ LISTEN_ADDRESS = 127.0.0.1, PORT = {admin_port} ]\n"
    )
    environment = {"ONE_LOCATION": str(directory), "ONE_AUTH": str(directory / "one_auth")}
    environment["ONE_XMLRPC"] = client.endpoint
    if not (directory / "var" / "one.db").exists():
        _create_zone(directory, vms, environment)
    server = Child([sys.executable, "-m", "oned", "serve"], directory / "oned.log", environment)
    try:
        server.start()
        client.wait_until_reachable(120)
        _measure(client, environment, "fsck", 0)
        _measure(client, environment, f"fsck --endpoint {client.endpoint}", 0)
        _measure(client, environment, "change-body host -i 0 /HOST/HOST_SHARE/CPU_USAGE 1", 0)
        _measure(client, environment, "fsck --repair", 1)
    finally:
        server.end()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.fsck", description=__doc__)
    parser.add_argument("--vms", type=int, default=20_000, help="default: %(default)s")
    parser.add_argument("--keep", type=Path, help="a directory that keeps the zone for later runs")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bench-fsck-") as made:
        directory = (asked.keep or Path(made)).absolute()
        directory.mkdir(exist_ok=True)
        print("\n".join(machine.describe(directory, machine.pin(2)).lines()))
        run(directory, asked.vms)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
