"""What 200 gateways cost a host: time to build, memory, CPU, throughput, and a takeover of all.

Agent, keeper, keepalived, dnsmasq and nftables are real. Hosts and guests are network namespaces,
and each gateway has a VXLAN of its own.
"""

import argparse
import os
import re
import socket
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks import machine
from lab.hostlab.echoes import Pauses, echo
from lab.hostlab.gateway_site import (
    INSIDE_MTU,
    INTERNET,
    ROUTER,
    Host,
    Site,
    forward,
    gateway,
    placed,
    public,
)
from lab.hostlab.stations import Station
from lab.processes import BenchmarkError, wait_until
from oned.agent.protocol.gateways import Gateway

IDLE_SECONDS = 10
ROUNDS = 10
TRANSFER_BYTES = 256 << 20
_BLOCK = 1 << 20
_PLAIN = "198.51.100.99"


def processes(host: Host) -> list[tuple[str, Path]]:
    """Return the name and the directory in /proc of the keeper and of each gateway's programs."""
    keeper = host.file("keeper.lock").read_text().split()[0]
    found = []
    for path in Path(f"/proc/{host.pid}/root/proc").glob("[0-9]*"):
        with suppress(OSError):
            name = "keeper" if path.name == keeper else (path / "comm").read_text().strip()
            if name in ("keeper", "keepalived", "dnsmasq"):
                found.append((name, path))
    return found


def kilobytes(path: Path, *fields: str) -> int:
    return sum(
        map(int, re.findall(rf"^(?:{'|'.join(fields)}): +(\d+)", path.read_text(), re.MULTILINE))
    )


def kernel_kb() -> int:
    """Return the machine's kernel memory that cannot be reclaimed."""
    return kilobytes(Path("/proc/meminfo"), "SUnreclaim", "Percpu", "KernelStack", "PageTables")


def cpu_nanoseconds(host: Host) -> Counter[str]:
    """Return the CPU time that the host's programs have used, by their names."""
    used = Counter[str]()
    for name, path in processes(host):
        used[name] += sum(int(it.read_text().split()[0]) for it in path.glob("task/*/schedstat"))
    return used


def add_plain_router(site: Site, guest: Station) -> None:
    """Route between the guest and ``ROUTER`` through a namespace that is wired like a gateway."""
    host = site.hosts[0]
    lines = ["netns add plain"]
    for name, bridge, mtu in (("in", "onebr1", INSIDE_MTU), ("out", "br0", 1500)):
        peer = f"peer name {name}0 mtu {mtu} netns plain"
        lines.append(f"link add plain-{name} mtu {mtu} master {bridge} up type veth {peer}")
    host.run("ip", "-batch", "-", text="\n".join(lines))
    lines = ["address add 10.0.0.254/24 dev in0", f"address add {_PLAIN}/21 dev out0"]
    lines += ["link set in0 up", "link set out0 up"]
    host.run("ip", "-n", "plain", "-batch", "-", text="\n".join(lines))
    host.run("ip", "netns", "exec", "plain", "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
    guest.ip(f"route add {ROUTER} via 10.0.0.254")
    site.router.ip(f"route add 10.0.0.0/24 via {_PLAIN}")


def download(site: Site, guest: Station, source: str) -> float:
    """Return the Gbit/s with which the guest downloads from an address of the router."""
    listener = site.router.bind(source, 0, socket.SOCK_STREAM)
    listener.listen()
    client = guest.bind("10.0.0.2", 0, socket.SOCK_STREAM)
    client.settimeout(30)
    client.connect(listener.getsockname())
    block, left = bytes(_BLOCK), TRANSFER_BYTES
    with listener.accept()[0] as server, ThreadPoolExecutor() as pool:
        server.settimeout(30)
        began, room = time.monotonic(), bytearray(_BLOCK)
        pool.submit(list, map(server.sendall, [block] * (TRANSFER_BYTES // _BLOCK)))
        while left:
            left -= client.recv_into(room)
        return TRANSFER_BYTES * 8 / 1e9 / (time.monotonic() - began)


def measure(site: Site, count: int) -> None:
    """Print the figures for so many gateways."""
    first, second = site.hosts
    wanted: list[Gateway] = [
        {**gateway(it), "forwards": [forward(it, "udp", (7, 7), 2, 7)]}
        for it in range(1, count + 1)
    ]

    def wait_for(host: Host, role: str) -> None:
        wait_until(lambda: host.roles() == [role] * count, f"all {role}", 120)

    own = [placed(it, first, second, 0) for it in wanted]
    leader, kernel, began = first.connect(), kernel_kb(), time.monotonic()
    leader.keep(own)
    wait_for(first, "active")
    print(f"{count} gateways, from an empty host until all are active: {since(began)}")
    memory = Counter[str](kernel=kernel_kb() - kernel)
    for name, path in processes(first):
        memory[name] += kilobytes(path / "smaps_rollup", "Pss")
    parts = ", ".join(f"{name} {size >> 10}" for name, size in memory.most_common())
    print(f"memory: {memory.total() >> 10} MiB ({parts})")

    second.connect().keep([placed(it, second, first, 1) for it in wanted])
    wait_for(second, "standby")
    before = cpu_nanoseconds(first)
    time.sleep(IDLE_SECONDS)
    used = cpu_nanoseconds(first) - before
    parts = ", ".join(f"{name} {it / 1e9 / IDLE_SECONDS:.1%}" for name, it in used.most_common())
    print(f"idle, of one core: {parts}")

    own[0] = placed({**wanted[0], "leases": wanted[0]["leases"][:1]}, first, second, 0)
    began = time.monotonic()
    leader.keep(own, own[:1])
    print(f"a change of one gateway: {since(began)}")

    guest = site.guest(1, 2)
    add_plain_router(site, guest)
    rates = []
    for turn in range(ROUNDS):  # Each goes first in turn, since that is faster on a busy machine.
        order = (INTERNET, ROUTER) if turn % 2 else (ROUTER, INTERNET)
        rate = {source: download(site, guest, source) for source in order}
        rates.append((rate[INTERNET], rate[ROUTER]))
    ratios = sorted(translated / plain for translated, plain in rates)
    print(
        f"a download: {median(it for it, _ in rates):.1f} Gbit/s, {median(ratios):.2f} of plain"
        f" routing ({ratios[0]:.2f} to {ratios[-1]:.2f} in {ROUNDS} pairs)"
    )

    client, server = site.router.bind(INTERNET), guest.bind("10.0.0.2", 7)
    client.connect((public(1), 7))
    for end in client, server:
        end.settimeout(0.05)
    second.lose_leader()
    with Pauses(partial(echo, client, server)) as pauses:
        began = time.monotonic()
        first.kill()
        wait_for(second, "active")
        reported = since(began)
        pauses.wait_for_answers()
    print(f"its host is killed: a pause of {pauses.longest:.1f} s; all reported active: {reported}")


def since(began: float) -> str:
    return f"{time.monotonic() - began:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=200, choices=range(1, 501), metavar="1..500")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-gateways-")))
        print("\n".join(machine.describe(directory, machine.pin(2)).lines()))
        measure(Site(stack, directory, 2), arguments.count)
        print(f"load average at the end: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")
