"""Fills a zone of three real servers with hosts and VMs."""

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
from lab.processes import BenchmarkError, wait_until
from oned.storage.inspection import read_only

CLIENTS = 8
VMS_PER_HOST_MAX = 80
"""A dummy host has eight CPUs."""

VMS = "vm_pool INDEXED BY vm_pool_access"
RUNNING = "state = 3 AND lcm_state = 3"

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
        self.database = zone.directory / name / "var" / "one.db"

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
        pool = ThreadPoolExecutor(CLIENTS)
        try:
            list(pool.map(lambda at: self.calls(method, arguments[at::CLIENTS]), range(CLIENTS)))
        finally:
            pool.shutdown(wait=False)  # After an interrupt, the clients end with the zone.
        return len(arguments) / (time.monotonic() - started)

    def column(self, sql: str) -> list[Any]:
        with read_only(self.database) as database:
            return [value for (value,) in database.execute(f"SELECT {sql}")]

    def select(self, sql: str) -> int:
        return int(self.column(sql)[0])

    def wait_for(self, count: int, table: str, condition: str) -> None:
        """Poll the database file, since polling the API would add to the load."""

        def is_reached() -> bool:
            time.sleep(0.25)
            return self.select(f"count(*) FROM {table} WHERE {condition}") >= count

        wait_until(is_reached, f"{count} rows of {table} with {condition}", _WAIT_SECONDS)


def add_infrastructure(leader: Leader, hosts: int) -> None:
    """Create what is missing of the dummy hosts, and of the image and network of every VM."""
    say(f"adding {hosts} hosts")
    if not leader.select("count(*) FROM datastore_pool WHERE oid = 100"):
        leader.calls("datastore.allocate", [("NAME=store DS_MAD=dummy TM_MAD=dummy", 0)])
    if not leader.select("count(*) FROM network_pool"):
        leader.calls("vn.allocate", [(_NETWORK, 0)])
    leader.wait_for(1, "datastore_pool", "oid = 100 AND body NOT LIKE '%<TOTAL_MB>0<%'")
    if not leader.select("count(*) FROM image_pool"):
        leader.calls("image.allocate", [("NAME=image TYPE=OS SIZE=1024 FORMAT=qcow2", 100)])
    present = set(leader.column("name FROM host_pool"))
    names = [name for it in range(hosts) if (name := f"host-{it}") not in present]
    leader.rate("host.allocate", [(name, "dummy", "dummy", 0) for name in names])
    leader.wait_for(1, "image_pool", "body GLOB '*<STATE>[12]<*'")  # ready or in use
    leader.wait_for(hosts, "host_pool", "body LIKE '%<STATE>2<%'")


def allocate(leader: Leader, count: int, *, hold: bool = True) -> float:
    """Create VMs, and return how many a second."""
    return leader.rate("vm.allocate", [(_VM, hold)] * count)


def release(leader: Leader, ids: range) -> None:
    """Release VMs, and wait until they and all with lower IDs are running."""
    leader.rate("vm.action", [("release", oid) for oid in ids])
    leader.wait_for(ids.stop, VMS, RUNNING)


def peak_mb(pid: int) -> float:
    (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kib) * 1024 / 1e6
