"""Fills a zone of three real servers with hosts and VMs, and measures it."""

from __future__ import annotations

import http.client
import re
import time
import xmlrpc.client
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.workloads import failover
from lab.processes import BenchmarkError, wait_until
from oned.storage.inspection import read_only

CLIENTS = 8
PAGE = 2000
"""The number of VMs in the short list."""

_WAIT_SECONDS = 1800
_NETWORK = "NAME=net VN_MAD=dummy BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=1000000]"
_VM = """CPU=0.1 MEMORY=128 DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0] GRAPHICS=[TYPE=VNC]
CONTEXT=[NETWORK=YES]
""" + "".join(f'NOTE_{number}="{"x" * 150}"\n' for number in range(32))


class Leader:
    """Calls the current leader as oneadmin. Answers are not parsed, so the client stays cheap."""

    def __init__(self, zone: Oned) -> None:
        name = zone.leader()
        self._port, self._session = zone.port(name), zone.session
        self._database = zone.directory / name / "var" / "one.db"

    def calls(self, method: str, arguments: Sequence[tuple[Any, ...]]) -> list[float]:
        """Make the calls over one connection, and return the seconds that each took."""
        seconds = []
        with closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=120)) as server:
            for each in arguments:
                body = xmlrpc.client.dumps((self._session, *each), f"one.{method}").encode()
                started = time.monotonic()
                server.request("POST", "/RPC2", body, {"Content-Type": "text/xml"})
                answer = server.getresponse().read()
                seconds.append(time.monotonic() - started)
                if b"<boolean>1</boolean>" not in answer[:1000]:
                    raise BenchmarkError(f"one.{method} failed: {answer[:1000]!r}")
        return seconds

    def milliseconds(self, times: int, method: str, *arguments: Any) -> float:
        return 1000 * median(self.calls(method, [arguments] * times))

    def rate(self, method: str, arguments: Sequence[tuple[Any, ...]]) -> float:
        """Divide the calls among the clients, and return the calls per second."""
        started = time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda at: self.calls(method, arguments[at::CLIENTS]), range(CLIENTS)))
        return len(arguments) / (time.monotonic() - started)

    def select(self, sql: str) -> int:
        with read_only(self._database) as database:
            return int(database.execute(f"SELECT {sql}").fetchall()[0][0])

    def wait_for(self, count: int, table: str, condition: str) -> None:
        """Poll the database file, since polling the API would add to the load."""

        def is_reached() -> bool:
            time.sleep(0.25)
            return self.select(f"count(*) FROM {table} WHERE {condition}") >= count

        wait_until(is_reached, f"{count} rows of {table} with {condition}", _WAIT_SECONDS)

    def entry_kb(self) -> float:
        """Return the size of the last entry that created a VM."""
        last = "sqlcmd LIKE '%INSERT INTO vm_pool%' ORDER BY log_index DESC LIMIT 1"
        return self.select(f"length(sqlcmd) FROM logdb WHERE {last}") / 1000


def run(zone: Oned, *, hosts: int, vms: int, kills: int) -> dict[str, float]:
    """Return the figures of a zone that has just been started."""
    values = {"empty failover": _failover_seconds(zone, kills)}
    term, leader = _term(zone), Leader(zone)
    add_infrastructure(leader, hosts)
    values |= _start_vms(leader, vms)
    values |= {
        "page": leader.milliseconds(7, "vmpool.info", -2, 0, PAGE - 1, -1),
        "list": leader.milliseconds(5, "vmpool.info", -2, -1, -1, -1),
        "vm": leader.milliseconds(500, "vm.info", 0),
        "hosts": leader.milliseconds(21, "hostpool.info") * 125 / hosts,
        "body": leader.select("length(body) FROM vm_pool WHERE oid = 0") / 1000,
        "memory": max(map(peak_mb, zone.pids().values())),
        "terms": _term(zone) - term,
    }
    return values | {"failover": _failover_seconds(zone, kills)}


def add_infrastructure(leader: Leader, hosts: int) -> None:
    """Create dummy hosts, and the image and network that every VM uses."""
    say(f"adding {hosts} hosts")
    leader.calls("datastore.allocate", [("NAME=store DS_MAD=dummy TM_MAD=dummy", 0)])
    leader.calls("vn.allocate", [(_NETWORK, 0)])
    leader.wait_for(1, "datastore_pool", "oid = 100 AND body NOT LIKE '%<TOTAL_MB>0<%'")
    leader.calls("image.allocate", [("NAME=image TYPE=OS SIZE=1024 FORMAT=qcow2", 100)])
    leader.rate("host.allocate", [(f"host-{it}", "dummy", "dummy", 0) for it in range(hosts)])
    leader.wait_for(1, "image_pool", "body LIKE '%<STATE>1<%'")
    leader.wait_for(hosts, "host_pool", "body LIKE '%<STATE>2<%'")


def allocate(leader: Leader, count: int) -> float:
    """Create VMs on hold, and return how many a second."""
    return leader.rate("vm.allocate", [(_VM, True)] * count)


def release(leader: Leader, ids: range) -> None:
    """Release VMs, and wait until they and all with lower IDs are running."""
    leader.rate("vm.action", [("release", oid) for oid in ids])
    leader.wait_for(ids.stop, "vm_pool INDEXED BY vm_pool_access", "state = 3 AND lcm_state = 3")


def _start_vms(leader: Leader, vms: int) -> dict[str, float]:
    allocate(leader, 1)
    values = {"first entry": leader.entry_kb()}
    for fifth in range(5):
        count = len(range(1, vms)[fifth::5])
        rate = values[f"fifth {fifth + 1}"] = allocate(leader, count)
        say(f"created {count} VMs, {rate:.0f} a second")
    values["last entry"] = leader.entry_kb()
    started = time.monotonic()
    release(leader, range(vms))
    values["running"] = vms / (time.monotonic() - started)
    say(f"started {vms} VMs, {values['running']:.0f} a second")
    return values


def _failover_seconds(zone: Oned, kills: int) -> float:
    gaps = failover.kills(zone, kills)
    if gaps.failed:
        raise BenchmarkError("no write was acknowledged after the leader was killed")
    return median(gaps.seconds)


def _term(zone: Oned) -> int:
    return max(int(status["term"]) for status in map(zone.status, zone.listed()) if status)


def peak_mb(pid: int) -> float:
    (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kib) * 1024 / 1e6
