"""How long a guest does not answer during a live migration, compared with ``virsh migrate``."""

import argparse
import os
import socket
import struct
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import pairwise
from pathlib import Path
from statistics import median

from benchmarks import machine
from lab import results
from lab.cloudlab import servers
from lab.cloudlab.cloud import MIGRATABLE, Cloud, vm_template
from lab.hostlab import guests, records
from lab.hostlab.lab import VIRSH, Host, temporary
from lab.processes import BenchmarkError
from oned.model.vm_states import State

INTERVAL_SECONDS = 1 / 50
MARGIN_SECONDS = 1.0
"""The guest is also pinged this long before and after a migration."""
_ECHO_REQUEST = struct.pack("!BBHI", 8, 0, 0xF7FF, 0)


def longest_gap_ms(address: str, migrate: Callable[[], object]) -> float:
    """Ping a guest while it migrates, and return the longest time without an answer."""

    def with_margins() -> None:
        time.sleep(MARGIN_SECONDS)
        migrate()
        time.sleep(MARGIN_SECONDS)

    with (
        socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as icmp,
        ThreadPoolExecutor(1) as pool,
    ):
        icmp.connect((address, 0))
        migration, answers = pool.submit(with_margins), [due := time.monotonic()]
        while not migration.done():
            icmp.send(_ECHO_REQUEST)
            due += INTERVAL_SECONDS
            while (left := due - time.monotonic()) > 0:
                icmp.settimeout(left)
                with suppress(TimeoutError):
                    icmp.recv(1024)
                    answers.append(time.monotonic())
        migration.result()
    return 1000 * max(later - earlier for earlier, later in pairwise([*answers, time.monotonic()]))


def measure(cloud: Cloud, count: int) -> tuple[list[float], list[float]]:
    """Migrate one guest on shared storage back and forth: through the API, and then with virsh."""
    hosts, image = cloud.lab.hosts, cloud.import_image("linux", guests.linux())
    template = vm_template(image, guests.LINUX_MEMORY_MB) + MIGRATABLE
    vm = cloud.deploy(template, hosts[0], cloud.system_datastore("shared", "shared"))
    guests.wait_for_page(address := cloud.address(vm))

    def by_api(_source: Host, target: Host) -> None:
        cloud.call("vm.migrate", vm, cloud.host_id(target), True)
        cloud.wait_for_vm(vm, State.RUNNING)
        if error := cloud.info("vm", vm).findtext("USER_TEMPLATE/ERROR"):
            raise BenchmarkError(error)

    def by_virsh(source: Host, target: Host) -> None:
        uri = f"qemu+ssh://{target.address}/system"
        source.run(*VIRSH, "migrate", "--live", "--unsafe", f"one-{vm}", uri)

    gaps = []
    for migrate in [by_api] * count + [by_virsh] * count:
        gaps.append(longest_gap_ms(address, partial(migrate, *hosts)))
        print(f"{migrate.__name__}: {gaps[-1]:.0f} ms", flush=True)
        hosts.reverse()
    if guests.wait_for_page(address)["boots"] != 1 or records.overlaps(cloud.lab.runs()):
        raise BenchmarkError("the guest was restarted, or ran twice")
    return gaps[:count], gaps[count:]


def _row(name: str, gaps: list[float]) -> str:
    figures = " | ".join(f"{pick(gaps):.0f} ms" for pick in (median, min, max))
    return f"| {name} | {len(gaps)} | {figures} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--migrations", type=int, default=5, help="of each kind")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    arguments = parser.parse_args()
    if arguments.migrations < 1:
        parser.error("--migrations must be at least 1")
    with tempfile.TemporaryDirectory(prefix="bench-migration-") as name:
        directory = Path(name)
        where = machine.describe(directory, machine.pin(2))
        with temporary(directory / "lab") as lab, servers.running(directory / "zone", lab) as zone:
            cloud = Cloud(zone.client(), lab)
            cloud.register()
            ours, manual = measure(cloud, arguments.migrations)
    extra = median(ours) - median(manual)
    lines = [
        *where.lines(),
        f"- load average of the last five minutes, this run included: {os.getloadavg()[1]:.1f}",
        "\n| longest gap between answers | runs | median | shortest | longest |",
        "|---|---|---|---|---|",
        _row("`onevm migrate --live`", ours),
        _row("`virsh migrate --live`", manual),
        f"\nThe difference of the medians is {extra:+.0f} ms.",
    ]
    print(*lines, sep="\n")
    if arguments.write_table:
        results.save(results.BENCHMARKS / "migration.md", "\n".join(lines))


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")
