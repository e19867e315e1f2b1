"""Measures a zone with many hosts over real SSH: at rest, in a failover, and with silent hosts.

Three processes on loopback serve the hosts, with the shipped agent on the simulator's libvirt.
They share the CPUs with the servers, at a lower priority, so times include their work. Unlike real
hosts, they use asyncssh instead of OpenSSH, have the agent installed already, and wait a fixed time
instead of starting Python. They run no programs, keep their files in memory, and need neither DNS
nor a network. Their VMs have a filtered NIC and no disk.
"""

import argparse
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from benchmarks import machine
from benchmarks.fleet import paired
from benchmarks.fleet.hosts import Hosts
from benchmarks.fleet.probe import Latencies
from benchmarks.fleet.workload import Failover, Fleet, Rest, Silence
from benchmarks.generator import percentile
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ms
from lab.processes import BenchmarkError

HOSTS, HOSTS_MIN, HOSTS_MAX = 1250, 3, 10_000
SHARE = 0.08
"""Of the hosts, those with open orders, those that die, and those that hang: 100 of 1,250."""
_SHOWN = (0.5, 0.99, 1)


def measure(*, hosts: int, vms_per_host: int, kills: int, seconds: float) -> list[Table]:
    some, zone = max(round(SHARE * hosts), 1), Oned()
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        try:
            with closing(Hosts(hosts)) as simulated:
                zone.start(Path(folder))
                (fleet := Fleet(zone, simulated, vms_per_host)).fill()
                rest = fleet.rest(seconds)
                failovers = [fleet.fail_over(some) for _ in range(kills)]
                silence = fleet.silence(some, seconds * 4 / 3)
        finally:
            zone.stop()
    title = f"{hosts:,} hosts over SSH, with {hosts * vms_per_host:,} VMs"
    return [_figures(title, some, rest, failovers, silence), _latencies(rest, failovers, silence)]


def _figures(
    title: str, some: int, rest: Rest, failovers: list[Failover], silence: Silence
) -> Table:
    table = Table(title, ("figure", "measured"), "With one value for each failover.")

    def add(name: str, values: list[float]) -> None:
        table.add(name, ", ".join(f"{float(f'{it:.3g}'):g}" for it in values))

    def slowdown(found: list[float], usual: list[float]) -> float:
        return percentile(found, 0.99) / percentile(usual, 0.99)

    add("at rest: the leader, % of a core", [rest.leader_cpu])
    add("at rest: the simulated hosts, % of a core", [rest.hosts_cpu])
    add("the leader's peak memory, MB", [rest.leader_mb])
    add(f"failover: {some} hosts have their open orders, s", [it.orders for it in failovers])
    add("failover: all hosts have reported, s", [it.reports for it in failovers])
    writes = [slowdown(it.meanwhile.writes, rest.usual.writes) for it in failovers]
    add("failover: p99 of writes / usual", writes)
    add("failover: further elections", [it.further_elections for it in failovers])
    add(f"{some} dead hosts: their VMs are UNKNOWN, s", [silence.dead])
    add(f"{some} hanging hosts: their VMs are UNKNOWN, s", [silence.hanging])
    for name in ("orders", "writes"):
        found = slowdown(getattr(silence.meanwhile, name), getattr(rest.usual, name))
        add(f"silent hosts: p99 of {name} / usual", [found])
    add("silent hosts: longest gap in others' reports, s", [silence.longest_gap])
    add("silent hosts: others that lost their connection", [silence.new_logins])
    add("silent hosts: elections", [silence.elections])
    return table


def _latencies(rest: Rest, failovers: list[Failover], silence: Silence) -> Table:
    table = Table(
        "Latency, ms",
        ("of", "when", "calls", "p50", "p99", "longest"),
        "An order's latency lasts from the call until a host that answers has the order.",
    )
    phases: list[tuple[str, Latencies]] = [
        ("usual", rest.usual),
        *((f"failover {number}", it.meanwhile) for number, it in enumerate(failovers, 1)),
        ("silent hosts", silence.meanwhile),
    ]
    for name in ("writes", "orders"):
        for when, latencies in phases:
            found = getattr(latencies, name)
            table.add(name, when, str(len(found)), *(ms(percentile(found, it)) for it in _SHOWN))
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.fleet", description=__doc__)
    parser.add_argument("--hosts", type=int, default=HOSTS, help="default: %(default)s")
    parser.add_argument("--vms-per-host", type=int, default=2, help="default: %(default)s")
    parser.add_argument("--kills", type=int, default=3, help="of the leader: %(default)s")
    parser.add_argument("--seconds", type=float, default=30, help="at rest: %(default)s")
    parser.add_argument(
        "--against", metavar="COMMIT", help="compare only the rest and VMs' starts with a commit"
    )
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if not HOSTS_MIN <= asked.hosts <= HOSTS_MAX:
        parser.error(f"--hosts must be between {HOSTS_MIN} and {HOSTS_MAX}")
    if min(asked.vms_per_host, asked.kills, asked.seconds) < 1:
        parser.error("--vms-per-host, --kills and --seconds must be at least 1")
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    size = {"hosts": asked.hosts, "vms_per_host": asked.vms_per_host, "seconds": asked.seconds}
    name = "fleet-compared" if asked.against else "fleet"
    if asked.hosts != HOSTS:
        name += f"-{asked.hosts}"
    if asked.against:
        where.report(name, paired.measure(asked.against, **size), write=asked.write_table)
    else:
        where.report(name, *measure(kills=asked.kills, **size), write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
