"""Runs the connection cleaner, which keeps a node's clients from hanging on a dead server.

One loop deletes unanswered connection attempts from the node's conntrack table, so that the
client's retransmission is routed again. The other probes the servers, and resets the connections to
dead or frozen ones. Both read the table only when a new connection gives them a reason.
"""

import asyncio
import contextlib
import socket
import struct
import time
from collections.abc import Awaitable, Callable, Collection
from itertools import batched
from pathlib import Path

import structlog
from prometheus_client import Counter

from onezone_operator import naming
from onezone_operator.cleaner.arrivals import Arrivals
from onezone_operator.cleaner.conntrack import Conntrack
from onezone_operator.cleaner.decisions import Address, Cleaner, State

ATTEMPTS_SECONDS = 1.0
URGENT_SECONDS = 0.25
"""Polling intervals for unanswered attempts: normally, and while there are any.

A stuck attempt must be deleted before the client's third packet, which comes after two seconds at
the earliest.
"""

PROBES_SECONDS = 1.0
PROBE_TIMEOUT_SECONDS = 0.5

LEARN_SECONDS = 2.0
LEARN_SHARE = 0.05
"""The whole table is read at most at this interval, and within this share of a core."""

RESETS_MAX = 256
"""The most connections that are reset concurrently. Each needs a socket."""

_NO_LINGER = struct.pack("ii", 1, 0)

_GLOBAL = "00"
"""Scope of an address in the kernel's list."""

CLEANED = Counter(
    "onezone_cleaner_connections_total",
    "Connections to servers that do not answer, by what was done: forgotten (the client's next"
    " packet goes to another server) or reset (the client gets an error).",
    ("action",),
)

_Loop = Callable[[Cleaner, Conntrack, Arrivals], Awaitable[None]]

log = structlog.get_logger()


async def clean(ports: Collection[int]) -> None:
    """Run both loops for this node's connections to servers on ``ports``, until cancelled.

    Raises:
        ExceptionGroup: a loop failed, for example with ``OSError`` because the node has no
            conntrack table or this process may not access it.
    """

    async def run(loop: _Loop, cleaner: Cleaner, family: socket.AddressFamily) -> None:
        """Run one loop, with sockets of its own."""
        async with Conntrack(family, ports) as table:
            with Arrivals(family, ports) as arrivals:
                await loop(cleaner, table, arrivals)

    async with asyncio.TaskGroup() as tasks:
        for family in _families():
            cleaner = Cleaner()
            for loop in (_free_attempts, _watch_servers):
                tasks.create_task(run(loop, cleaner, family))


async def _free_attempts(cleaner: Cleaner, table: Conntrack, arrivals: Arrivals) -> None:
    """Poll the table and delete the entries of stuck connection attempts, until cancelled."""
    while True:
        started = time.monotonic()
        attempts = await table.attempts() if cleaner.needs_attempts(arrivals.take(started)) else ()
        if stuck := cleaner.stuck(attempts, started):
            for flow in stuck:
                await table.forget(flow)
            CLEANED.labels("forgotten").inc(len(stuck))
            servers = sorted({flow.server.ip for flow in stuck})
            log.info("attempts forgotten", servers=servers, attempts=len(stuck))
        pause = URGENT_SECONDS if cleaner.has_attempts else ATTEMPTS_SECONDS
        await asyncio.sleep(started + pause - time.monotonic())


async def _watch_servers(cleaner: Cleaner, table: Conntrack, arrivals: Arrivals) -> None:
    """Probe the servers in the table, and reset connections to dead ones, until cancelled."""
    learn_at = time.monotonic()
    half_closed: dict[Address, socket.socket] = {}
    while True:
        started = time.monotonic()
        if started >= learn_at and cleaner.needs_flows(arrivals.take(started)):
            used = time.process_time()
            cleaner.learn(await table.flows(), started)
            learn_at = started + max(LEARN_SECONDS, (time.process_time() - used) / LEARN_SHARE)
        servers = cleaner.servers
        closed = {each: _has_closed(half_closed[each]) for each in servers if each in half_closed}
        frozen = cleaner.frozen(closed)
        waiting = {each for each, has_closed in closed.items() if not has_closed} - frozen
        for server in half_closed.keys() - waiting:
            half_closed.pop(server).close()
        answers = await asyncio.gather(*(_answers(each, half_closed) for each in servers))
        cleaner.own_addresses.update(probe.getsockname()[0] for probe in half_closed.values())
        changes = cleaner.probed(dict(zip(servers, answers, strict=True)))
        for server in changes.watched:
            log.info("server watched", server=server.ip, port=server.port)
        if gone := changes.gone | frozen:
            await _reset(table, gone)
        await asyncio.sleep(started + PROBES_SECONDS - time.monotonic())


async def _reset(table: Conntrack, gone: Collection[Address]) -> None:
    """Reset all open connections to the servers in ``gone``, and count and log the resets."""
    flows = [f for f in await table.flows() if f.state is State.OPEN and f.server in gone]
    for batch in batched(flows, RESETS_MAX):
        await asyncio.gather(*map(table.reset, batch))
    CLEANED.labels("reset").inc(len(flows))
    log.info("servers gone", servers=sorted(server.ip for server in gone), reset=len(flows))


def listen_address() -> str:
    """The address for the metrics port. On Linux, ``::`` accepts IPv4 as well."""
    return naming.ANY_ADDRESS["IPv6" if socket.AF_INET6 in _families() else "IPv4"]


def _families() -> list[socket.AddressFamily]:
    """Return the address families to clean: IPv6 only if the node has a global address."""
    with contextlib.suppress(OSError):
        lines = Path("/proc/net/if_inet6").read_text().splitlines()
        if any(line.split()[3] == _GLOBAL for line in lines):
            return [socket.AF_INET, socket.AF_INET6]
    return [socket.AF_INET]


async def _answers(server: Address, half_closed: dict[Address, socket.socket]) -> bool:
    """Return True if the server accepts, refuses or resets a TCP connection within the timeout.

    If ``half_closed`` has no connection to the server, the new one is shut down for writing, and
    stored there. If the server does not accept, its entry is removed: another pod may get its
    address.
    """
    with socket.socket(socket.AF_INET6 if ":" in server.ip else socket.AF_INET) as probe:
        probe.setblocking(False)
        # Close with a reset. Otherwise the probe's own entry would keep the server on the list.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_SECONDS):
                await asyncio.get_running_loop().sock_connect(probe, server)
        except OSError as error:
            if earlier := half_closed.pop(server, None):
                earlier.close()
            return isinstance(error, ConnectionRefusedError | ConnectionResetError)
        if server not in half_closed:
            with contextlib.suppress(OSError):  # The server has reset it already.
                probe.shutdown(socket.SHUT_WR)
            half_closed[server] = probe.dup()
    return True


def _has_closed(probe: socket.socket) -> bool:
    """Return True if the server's process has closed a probe's connection, or sent anything."""
    try:
        probe.recv(1)
    except OSError as error:
        return not isinstance(error, BlockingIOError)
    return True
