"""A steady trickle of writes and of orders, to see what delays them."""

import random
import threading
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

from benchmarks.fleet.hosts import Hosts
from benchmarks.large_zone.workload import Leader
from benchmarks.systems.oned import Oned
from benchmarks.workloads.failover import RetryingClient
from lab.processes import wait_until

WRITE_SECONDS = 0.01
ORDER_SECONDS = 0.2
"""The least time from the start of one call to that of the next."""


@dataclass(slots=True)
class Latencies:
    """In seconds, sorted.

    Attributes:
        orders: from the call of ``reboot-hard`` until the host has the order.
    """

    writes: list[float] = field(default_factory=list)
    orders: list[float] = field(default_factory=list)


@contextmanager
def probing(zone: Oned, hosts: Hosts, vms: Mapping[str, int]) -> Iterator[Latencies]:
    """Measure during the block, from the first acknowledged write on.

    ``vms`` has a running VM by the name of its host. Each gets one order at most.
    """
    found, ended, called = Latencies(), threading.Event(), dict[str, float]()

    def write() -> None:
        due = 0.0
        while not ended.wait(due - time.monotonic()):
            started = time.monotonic()
            found.writes.append(client.write() - started)
            due = started + WRITE_SECONDS

    def order() -> None:
        leader = Leader(zone)
        for name in random.Random(0).sample(list(vms), len(vms)):
            if ended.wait(ORDER_SECONDS):
                return
            called[name] = time.monotonic()
            leader.calls("vm.action", [("reboot-hard", vms[name])])

    def have_arrived() -> bool:
        hosts.collect()
        return all(hosts.times("reset", *each) for each in called.items())

    with closing(RetryingClient(zone)) as client, ThreadPoolExecutor() as threads:
        client.write()
        running = [threads.submit(write), threads.submit(order)]
        try:
            yield found
        finally:
            ended.set()
    for thread in running:
        thread.result()
    wait_until(have_arrived, "every order on its host")
    found.orders = sorted(hosts.times("reset", name, at)[0] - at for name, at in called.items())
    found.writes.sort()
