"""Fills a zone, backs it up, changes some VMs, destroys the server, and measures the restore."""

import os
import shutil
import tempfile
import time
import xmlrpc.client
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from benchmarks.fleet.hosts import Hosts
from benchmarks.large_zone.workload import RUNNING, VMS, Leader, peak_mb
from benchmarks.recovery.front_end import FrontEnd
from benchmarks.run import say
from lab.processes import BenchmarkError, cpu_seconds, wait_until

GIVE_UP_SECONDS = 900
_POLL_SECONDS = 0.5
_RECORDS_SECONDS = 5
"""For the records of the last changes to reach their hosts."""
_BATCH = 500

_NETWORK = "NAME=net VN_MAD=fw BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=1000000]"
_DISK = "DISK=[TYPE=fs, SIZE=8, FORMAT=raw]"
_VM = f"CPU=0.1 MEMORY=128 {_DISK} NIC=[NETWORK_ID=0] GRAPHICS=[TYPE=VNC] CONTEXT=[NETWORK=YES]"


@dataclass(frozen=True, slots=True)
class Recovery:
    """``restored``, ``leading`` and ``compared`` are seconds since ``onedb restore`` began."""

    vms: int
    hosts: int
    differences: int
    file_mb: float
    restored: float
    leading: float
    compared: float
    server_cpu_seconds: float
    hosts_cpu_seconds: float
    peak_mb: float


def measure(vms: int, vms_per_host: int) -> Recovery:
    """Raise ``BenchmarkError`` unless the restored zone lists exactly the VMs that were changed."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-benchmarks-")))
        hosts = stack.enter_context(closing(Hosts(-(-vms // vms_per_host))))
        zone, file, key = FrontEnd(folder), folder / "zone.bck", folder / "recovery.key"
        stack.callback(zone.stop)
        _fill(zone, hosts, vms)
        zone.run("onedb", "seal", "--new-key", key)
        zone.run("onedb", "backup", file)
        changed = _change(Leader(zone), vms, len(hosts.names))
        zone.stop()
        shutil.rmtree(zone.home)
        zone.install()

        say("restoring")
        commands_cpu, hosts_cpu, started = _commands_cpu(), hosts.cpu_seconds(), time.monotonic()
        zone.run("onedb", "restore", file, "--recovery-key", key)
        restored = time.monotonic() - started
        zone.serve()
        leading = time.monotonic() - started
        listed = _wait_until_compared(zone)
        compared = time.monotonic() - started
        if wrong := sorted(listed ^ changed):
            raise BenchmarkError(f"{len(wrong)} VMs are wrongly listed or left out: {wrong[:10]}")
        (pid,) = zone.pids().values()
        return Recovery(
            vms=vms,
            hosts=len(hosts.names),
            differences=len(listed),
            file_mb=file.stat().st_size / 1e6,
            restored=restored,
            leading=leading,
            compared=compared,
            server_cpu_seconds=_commands_cpu() - commands_cpu + cpu_seconds([pid]),
            hosts_cpu_seconds=hosts.cpu_seconds() - hosts_cpu,
            peak_mb=peak_mb(pid),
        )


def _fill(zone: FrontEnd, hosts: Hosts, vms: int) -> None:
    say(f"starting {vms} VMs on {len(hosts.names)} hosts")
    zone.install()
    zone.configure()
    zone.serve()
    hosts.listen(zone.home / "var/.ssh")
    leader = Leader(zone)
    leader.calls("vn.allocate", [(_NETWORK, 0)])
    leader.calls("host.allocate", [(name, "kvm", "kvm", 0) for name in hosts.names])
    leader.wait_for(len(hosts.names), "host_pool", "body LIKE '%<STATE>2<%'")
    for first in range(0, vms, _BATCH):
        _start(leader, range(vms)[first : first + _BATCH], len(hosts.names))


def _start(leader: Leader, ids: range, hosts: int) -> None:
    leader.rate("vm.allocate", [(_VM, True)] * len(ids))
    leader.rate("vm.deploy", [(oid, oid % hosts, False, -1) for oid in ids])
    leader.wait_for(ids.stop, VMS, RUNNING)


def _change(leader: Leader, vms: int, hosts: int) -> set[int]:
    """Create, extend and terminate one VM in a hundred each. Return their IDs."""
    share = max(vms // 100, 1)
    created, extended, ended = range(vms, vms + share), range(share), range(share, 2 * share)
    _start(leader, created, hosts)
    leader.rate("vm.attach", [(oid, _DISK) for oid in extended])
    leader.rate("vm.action", [("terminate-hard", oid) for oid in ended])
    leader.wait_for(share, VMS, "state = 6")
    leader.wait_for(vms, VMS, RUNNING)
    time.sleep(_RECORDS_SECONDS)
    return {*created, *extended, *ended}


def _wait_until_compared(zone: FrontEnd) -> set[int]:
    """Return the VMs that differ, once every host is compared."""
    listed: set[int] = set()

    def is_compared() -> bool:
        time.sleep(_POLL_SECONDS)
        answer: Any = server.one.zone.differences(zone.session, 0)
        if not answer[0]:
            raise BenchmarkError(answer[1])
        differences = ET.fromstring(answer[1])
        listed.clear()
        listed.update(int(oid.text or "") for oid in differences.iterfind("VM/ID"))
        return differences.findtext("STATE") == "COMPARED"

    with xmlrpc.client.ServerProxy(zone.endpoint(zone.leader())) as server:
        wait_until(is_compared, "compared", GIVE_UP_SECONDS)
    return listed


def _commands_cpu() -> float:
    """Return the CPU seconds of the child processes that have ended."""
    times = os.times()
    return times.children_user + times.children_system
