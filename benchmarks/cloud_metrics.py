"""How long a scrape of /metrics/cloud takes with 20,000 running VMs, and how it delays the server.

A second client asks for /livez without a pause. Its longest wait is an upper bound on the time for
which the event loop was held, by the scrape or by anything else.
"""

import argparse
import http.client
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

from benchmarks import machine, monitoring
from benchmarks.large_zone import workload
from benchmarks.large_zone.workload import Leader, peak_mb
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from lab.processes import BenchmarkError, cpu_seconds, wait_until
from oned.cli.server import local_commands
from oned.storage.inspection import read_only
from oned.telemetry.cloud_scrapes import PATH, SCRAPES_MAX


def _start(zone: Oned, hosts: int) -> None:
    """One server is enough, since a scrape involves no other."""
    with local_commands.opened(zone.directory) as local:
        local.prepare(1, base_port=None, election_timeout_ms=None)
        for server in local.servers.values():
            with server.config.path.open("a") as file:
                file.write('CLOUD_METRICS = [ ACCESS = "open" ]\n')
    zone.up(1)
    leader = Leader(zone)
    workload.add_infrastructure(leader, 1)
    workload.allocate(leader, 1)
    workload.release(leader, range(1))
    say(f"copying the VM to {hosts} hosts")
    monitoring.multiply(zone, hosts)

    def is_sampled() -> bool:
        time.sleep(1)
        with read_only(leader.database.with_name("monitoring.db")) as database:
            ((count,),) = database.execute("SELECT count(DISTINCT oid) FROM samples WHERE kind = 1")
        return bool(count >= hosts * monitoring.VMS_PER_HOST)

    wait_until(is_sampled, "a sample of every VM", 600)


def _scrape(address: str) -> tuple[int, int]:
    """Return the bytes and lines of one answer."""
    size = lines = 0
    with closing(http.client.HTTPConnection(address, timeout=60)) as server:
        server.request("GET", PATH)
        if (answer := server.getresponse()).status != http.client.OK:
            raise BenchmarkError(f"a scrape failed: {answer.read()!r}")
        while piece := answer.read(2**18):
            size, lines = size + len(piece), lines + piece.count(b"\n")
    return size, lines


def measure(zone: Oned, vms: int) -> Table:
    ((name, pid),) = zone.pids().items()
    address = urlsplit(zone.listed()[name]["admin_endpoint"]).netloc
    table = Table(
        f"Scrapes of {vms:,} running VMs",
        ("scrape", "lines", "MB", "seconds", "CPU seconds", "longest wait, ms", "peak MB"),
        f"The server's peak before the scrapes was {peak_mb(pid):.0f} MB.",
    )
    runs = [("first", 1), *[("later", 1)] * 3, (f"{SCRAPES_MAX} at once", SCRAPES_MAX)]
    for title, count in runs:
        with ThreadPoolExecutor() as pool, closing(http.client.HTTPConnection(address)) as probe:
            began, used, held = time.monotonic(), cpu_seconds([pid]), 0.0
            scrapes = [pool.submit(_scrape, address) for _ in range(count)]
            while wait(scrapes, timeout=0.001).not_done:
                asked = time.monotonic()
                probe.request("GET", "/livez")
                probe.getresponse().read()
                held = max(held, 1000 * (time.monotonic() - asked))
            seconds, used = time.monotonic() - began, cpu_seconds([pid]) - used
        size, lines = min(each.result() for each in scrapes)
        if lines < 22 * vms:
            raise BenchmarkError(f"a scrape had only {lines} lines")
        figures = (f"{size / 1e6:.0f}", f"{seconds:.2f}", f"{used:.2f}", f"{held:.0f}")
        table.add(title, f"{lines:,}", *figures, f"{peak_mb(pid):.0f}")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.cloud_metrics", description=__doc__)
    parser.add_argument("--hosts", type=int, default=1250, help="with 16 VMs each: %(default)s")
    if (hosts := parser.parse_args().hosts) < 1:
        parser.error("it needs at least one host")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        zone = Oned()
        zone.directory = Path(folder)
        print("\n".join(machine.describe(zone.directory, machine.pin(2)).lines()))
        try:
            _start(zone, hosts)
            print(measure(zone, hosts * monitoring.VMS_PER_HOST))
        finally:
            zone.stop()


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
