"""Fills a zone with simulated hosts and their VMs, and measures it."""

import signal
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import pairwise

from benchmarks.fleet.hosts import Hosts
from benchmarks.fleet.probe import Latencies, probing
from benchmarks.large_zone.workload import Leader, peak_mb
from benchmarks.run import say
from benchmarks.stability import newest_term
from benchmarks.systems.oned import Oned
from lab.processes import cpu_seconds, wait_until

GIVE_UP_SECONDS = 300
_POLL_SECONDS = 0.5
_BATCH = 500
"""VMs that are started together."""

NETWORK = "NAME=net VN_MAD=fw BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=1000000]"
_VM = "CPU=1 MEMORY=1024 NIC=[NETWORK_ID=0]"
STARTED_VM = """CPU=0.1 MEMORY=128 DISK=[TYPE=fs, SIZE=64, FORMAT=raw] NIC=[NETWORK_ID=0]
GRAPHICS=[TYPE=VNC] CONTEXT=[NETWORK=YES]
""" + "".join(f'NOTE_{number}="{"x" * 150}"\n' for number in range(32))
"""The VM whose start is measured. Its body is as large as a typical one."""
_VMS = "vm_pool INDEXED BY vm_pool_access"
RUNNING, _UNKNOWN, _POWEROFF = "state = 3 AND lcm_state = 3", "lcm_state = 16", "state = 8"


@dataclass(frozen=True, slots=True)
class Rest:
    """CPU is in percent of a core, and ``usual`` was measured afterwards."""

    leader_cpu: float
    hosts_cpu: float
    leader_mb: float
    usual: Latencies


@dataclass(frozen=True, slots=True)
class Failover:
    """The seconds from the kill until the last open order had arrived, and the last report."""

    orders: float
    reports: float
    meanwhile: Latencies
    further_elections: int


@dataclass(frozen=True, slots=True)
class Silence:
    """Seconds until the VMs of dead and of hanging hosts were UNKNOWN, and what the others saw."""

    dead: float
    hanging: float
    longest_gap: float
    new_logins: int
    meanwhile: Latencies
    elections: int


class Fleet:
    """A zone and its hosts. The first VM of each host has that host's position as its ID."""

    def __init__(self, zone: Oned, hosts: Hosts, vms_per_host: int) -> None:
        self._zone, self._hosts, self._vms_per_host = zone, hosts, vms_per_host
        self._count = len(hosts.names)
        self._vms = self._count * vms_per_host

    def fill(self) -> None:
        self._hosts.listen(self._zone.directory / "ssh")
        leader = Leader(self._zone)
        say(f"adding {self._count} hosts")
        leader.calls("vn.allocate", [(NETWORK, 0)])
        leader.calls("host.allocate", [(name, "kvm", "kvm", 0) for name in self._hosts.names])
        leader.wait_for(self._count, "host_pool", "body LIKE '%<STATE>2<%'")
        say(f"starting {self._vms} VMs")
        leader.rate("vm.allocate", [(_VM, True)] * self._vms)
        for first in range(0, self._vms, _BATCH):
            ids = range(self._vms)[first : first + _BATCH]
            leader.rate("vm.deploy", [(oid, oid % self._count, False, -1) for oid in ids])
            leader.wait_for(ids.stop, _VMS, RUNNING)

    def rest(self, seconds: float) -> Rest:
        say("measuring at rest")
        time.sleep(seconds / 5)
        pid = self._zone.pids()[self._zone.leader()]
        before = cpu_seconds([pid]), self._hosts.cpu_seconds()
        time.sleep(seconds)
        leader, hosts = cpu_seconds([pid]) - before[0], self._hosts.cpu_seconds() - before[1]
        with probing(self._zone, self._hosts, self._first_vms(range(self._count))) as usual:
            time.sleep(seconds)
        return Rest(100 * leader / seconds, 100 * hosts / seconds, peak_mb(pid), usual)

    def start_vms(self, count: int) -> None:
        """Have the scheduler start more VMs, and wait until they run."""
        (leader := Leader(self._zone)).rate("vm.allocate", [(STARTED_VM, False)] * count)
        leader.wait_for(self._vms + count, _VMS, RUNNING)
        self._vms += count

    def fail_over(self, busy: int) -> Failover:
        """Kill the leader while a guest powers off on each of the ``busy`` newest hosts."""
        say("killing the leader")
        zone, names, ids = self._zone, self._hosts.names, range(self._count)[-busy:]
        started = time.monotonic()
        Leader(zone).rate("vm.action", [("poweroff", oid) for oid in ids])
        self._wait_for_each("shutdown", names[-busy:], started)
        term, leader = newest_term(zone), zone.leader()
        killed = time.monotonic()
        zone.kill(leader, signal.SIGKILL)
        with probing(zone, self._hosts, self._first_vms(range(ids.start))) as meanwhile:
            reports = self._wait_for_each("report", names, killed, after_login=True)
        orders = self._wait_for_each("shutdown", names[-busy:], killed)
        zone.restart()
        (successor := Leader(zone)).wait_for(busy, _VMS, _POWEROFF)
        successor.rate("vm.action", [("resume", oid) for oid in ids])
        successor.wait_for(self._vms, _VMS, RUNNING)
        return Failover(orders, reports, meanwhile, newest_term(zone) - term - 1)

    def silence(self, some: int, seconds: float) -> Silence:
        """Let ``some`` hosts die and as many hang. Watch for ``seconds``, and until that shows."""
        say(f"silencing {2 * some} hosts")
        hosts, leader, term = self._hosts, Leader(self._zone), newest_term(self._zone)

        def until_noticed(first: int) -> float:
            on_hosts = f"oid % {self._count} BETWEEN {first} AND {first + some - 1}"
            unknown = f"count(*) FROM {_VMS} WHERE {_UNKNOWN} AND {on_hosts}"
            _poll(lambda: leader.select(unknown) >= some * self._vms_per_host, "noticed")
            return time.monotonic() - started

        with probing(self._zone, hosts, self._first_vms(range(2 * some, self._count))) as meanwhile:
            started = time.monotonic()
            hosts.fail("die", hosts.names[:some])
            hosts.fail("hang", hosts.names[some : 2 * some])
            dead, hanging = until_noticed(0), until_noticed(some)
            time.sleep(max(seconds - hanging, 0))
            ended = time.monotonic()
        others = hosts.names[2 * some :]
        gaps = (
            later - earlier
            for name in others
            for earlier, later in pairwise([*hosts.times("report", name, 0), ended])
            if later > started
        )
        logins = sum(len(hosts.times("login", name, started)) for name in others)
        return Silence(dead, hanging, max(gaps), logins, meanwhile, newest_term(self._zone) - term)

    def _first_vms(self, ids: Iterable[int]) -> dict[str, int]:
        return {self._hosts.names[oid]: oid for oid in ids}

    def _wait_for_each(
        self, kind: str, names: Iterable[str], since: float, *, after_login: bool = False
    ) -> float:
        """Return the seconds from ``since`` until each of the hosts has had such an event."""
        times, missing, last = self._hosts.times, set(names), since

        def is_complete() -> bool:
            nonlocal last
            self._hosts.collect()
            for name in list(missing):
                starts = times("login", name, since) if after_login else [since]
                if starts and (found := times(kind, name, starts[0])):
                    missing.remove(name)
                    last = max(last, found[0])
            return not missing

        _poll(is_complete, f"a {kind} on each host")
        return last - since


def _poll(condition: Callable[[], bool], what: str) -> None:
    """Wait with long pauses, which leave the CPU to what is measured."""

    def after_pause() -> bool:
        time.sleep(_POLL_SECONDS)
        return condition()

    wait_until(after_pause, what, GIVE_UP_SECONDS)
