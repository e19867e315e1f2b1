"""Counts what a zone's leader does for a write, a read, a VM's start and an idle host's minute."""

import asyncio
import os
from collections import Counter
from collections.abc import Coroutine, Iterator
from pathlib import Path
from typing import Any

from benchmarks.fleet.workload import NETWORK, RUNNING, STARTED_VM
from benchmarks.systems.oned import DOCUMENT_TYPE
from benchmarks.systems.system import PAYLOAD
from oned.controller.drivers.ssh import ping_budget
from tests.costs.budgets import Cost
from tests.costs.calls import counted
from tests.costs.zone import Client, Zone

CLIENTS, CALLS = 64, 4
"""Each client makes so many calls."""
HOSTS, VMS_PER_HOST, STARTERS = 8, 2, 8
SETTLE_SECONDS = 5.0
"""The time for what follows an operation, such as writing its audit record to the log file."""

_EVENT_LOOP = "base_events selector_events unix_events events futures sslproto transports"
_UNCOUNTED = (
    *(f"{os.sep}asyncio{os.sep}{name}.py" for name in _EVENT_LOOP.split()),
    f"{os.sep}selectors.py",
    f"{Path(__file__).parent}{os.sep}",
)
"""This package, and the parts of asyncio that uvloop replaces in a server."""


def measure(zone: Zone) -> Iterator[tuple[str, Cost]]:
    """Yield the cost of each operation, after one round of it has filled the caches."""
    clients = [zone.client() for _ in range(CLIENTS)]
    for number in range(CLIENTS):
        zone.run(clients[0].call("document.allocate", f"NAME=client-{number}", DOCUMENT_TYPE))
    zone.run(_write(clients, "warm", 1))
    yield "a write", _count(zone, _write(clients, "real", CALLS)) / (CLIENTS * CALLS)
    zone.run(_read(clients, 1))
    yield "a read", _count(zone, _read(clients, CALLS)) / (CLIENTS * CALLS)

    zone.run(clients[0].call("vn.allocate", NETWORK, 0))
    vms = HOSTS * VMS_PER_HOST
    ping_budget.PER_SECOND = 0.001  # Each host gets as few pings as in the largest zones.
    zone.run(zone.add_hosts(HOSTS))
    zone.run(_start(zone, clients, vms))
    few = _idle_minute(zone)
    zone.run(zone.add_hosts(HOSTS))
    zone.run(_start(zone, clients, vms))
    # The difference leaves out what does not grow with the zone, such as heartbeats.
    yield "an idle host's minute", (_idle_minute(zone) - few) / HOSTS
    yield "a VM's start", _count(zone, _start(zone, clients, 2 * vms)) / (2 * vms)


async def _write(clients: list[Client], mark: str, calls: int) -> None:
    async def update(oid: int, client: Client) -> None:
        for serial in range(calls):
            await client.call("document.update", oid, f'PAYLOAD="{mark}{serial}{PAYLOAD}"', 0)

    await asyncio.gather(*map(update, range(len(clients)), clients, strict=False))
    await asyncio.sleep(1)


async def _read(clients: list[Client], calls: int) -> None:
    async def info(oid: int, client: Client) -> None:
        for _ in range(calls):
            await client.call("document.info", oid, False)

    await asyncio.gather(*map(info, range(len(clients)), clients, strict=False))


async def _start(zone: Zone, clients: list[Client], count: int) -> None:
    async def allocate(client: Client) -> None:
        for _ in range(count // STARTERS):
            await client.call("vm.allocate", STARTED_VM, False)

    await asyncio.gather(*map(allocate, clients[:STARTERS]))
    await zone.until(lambda: not zone.select(f"count(*) FROM vm_pool WHERE NOT ({RUNNING})"))
    await asyncio.sleep(SETTLE_SECONDS)


def _idle_minute(zone: Zone) -> Cost:
    """Return the cost of a minute at rest, from a time in which pings and reports both repeat."""
    zone.run(asyncio.sleep(35))
    return _count(zone, asyncio.sleep(90)) / 1.5


def _count(zone: Zone, work: Coroutine[Any, Any, None]) -> Cost:
    """Run a client's work, and return what the leader has done meanwhile."""
    stage, leading = zone.stage, zone.leading
    index, statements = zone.select("max(log_index) FROM logdb"), zone.statements
    with counted(lambda _frame: stage.running is leading) as calls:
        zone.run(work)
    entries = f"FROM logdb WHERE log_index > {index}"
    own = {it: n for it, n in calls.items() if not any(map(it.co_filename.count, _UNCOUNTED))}
    return Cost.of(
        Counter(own),
        {
            "SQL statements": zone.statements - statements,
            "log entries": zone.select(f"count(*) {entries}"),
            "log bytes": zone.select(f"sum(length(sqlcmd)) {entries}"),
        },
    )
