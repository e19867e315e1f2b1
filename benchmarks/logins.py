"""What slow password hashes cost a protected zone: after a failover, and under wrong passwords.

Each user has one client with a password and one with a token. They write to the leader, as through
a floating IP, so the next leader has seen none of them. The flood goes to the remaining follower,
which knows no password yet, and so has to hash every guess that it checks.
"""

import argparse
import asyncio
import itertools
import signal
import statistics
import sys
import tempfile
import time
import xmlrpc.client
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import aiohttp

from benchmarks import machine
from benchmarks.large_zone.workload import peak_mb
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from lab.processes import BenchmarkError, cpu_seconds, wait_until

_DEADLINE_SECONDS = 120
_GUESSERS = 64
_GUESS_INTERVAL_SECONDS = 0.2


def _connect(address: str = "127.0.0.1") -> aiohttp.ClientSession:
    """Return an HTTP client whose connections come from this loopback address."""
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0, local_addr=(address, 0)))


async def _call(http: aiohttp.ClientSession, url: str, method: str, *parameters: Any) -> Any:
    """Send one call, and return its answer: whether it has succeeded, and its value or error."""
    body = xmlrpc.client.dumps(parameters, f"one.{method}")
    async with http.post(url, data=body, headers={"Content-Type": "text/xml"}) as response:
        answer: Any = xmlrpc.client.loads(await response.text())[0][0]
    return answer[:2]


async def _retry(http: aiohttp.ClientSession, url: str, method: str, *parameters: Any) -> Any:
    """Repeat a call until it succeeds, and return its value."""
    deadline = time.monotonic() + _DEADLINE_SECONDS
    while not (answer := await _call(http, url, method, *parameters))[0]:
        if time.monotonic() > deadline:
            raise BenchmarkError(f"one.{method} keeps failing: {answer[1]}")
        await asyncio.sleep(0.5)
    return answer[1]


def _add_row(table: Table, title: str, seconds: Sequence[float]) -> None:
    table.add(title, f"{statistics.median(seconds):.3f}", f"{max(seconds):.3f}")


class _Clients:
    """The users of one zone, with their password and token sessions by user ID."""

    def __init__(self, zone: Oned, http: aiohttp.ClientSession) -> None:
        self._zone = zone
        self._http = http
        self._passwords: dict[int, str] = {}
        self._tokens: dict[int, str] = {}

    async def prepare(self, users: int) -> None:
        """Create the users and their tokens, and wait until the zone is protected."""
        zone = self._zone
        url = zone.endpoint(leader := zone.leader())
        for number in range(users):
            name = f"user{number}"
            uid = await _retry(self._http, url, "user.allocate", zone.session, name, name * 3, "")
            self._passwords[uid] = session = f"{name}:{name * 3}"
            token = await _retry(self._http, url, "user.login", session, name, "", -1, -1)
            self._tokens[uid] = f"{name}:{token}"

        def is_protected() -> bool:
            return (zone.status(leader) or {}).get("credentials") == "protected"

        await asyncio.to_thread(wait_until, is_protected, "protected", _DEADLINE_SECONDS + users)

    async def fail_over(self) -> Table:
        """Kill the leader, and measure when each client's next write succeeds."""
        zone = self._zone
        zone.kill(zone.leader(), signal.SIGKILL)
        killed = time.monotonic()
        url = zone.endpoint(await asyncio.to_thread(zone.leader))
        table = Table("Seconds after the leader's death", ("", "median", "last"))
        _add_row(table, "a new leader serves", [time.monotonic() - killed])

        async def write(uid: int, session: str) -> float:
            await _retry(self._http, url, "user.update", session, uid, "SEEN=yes", 1)
            return time.monotonic() - killed

        with_passwords = asyncio.gather(*itertools.starmap(write, self._passwords.items()))
        with_tokens = asyncio.gather(*itertools.starmap(write, self._tokens.items()))
        _add_row(table, f"{len(self._tokens)} clients with tokens", await with_tokens)
        _add_row(table, f"{len(self._passwords)} clients with passwords", await with_passwords)
        return table

    async def flood(self, seconds: int) -> Table:
        """Send wrong passwords to a follower, and time another user's logins every second."""
        zone = self._zone
        server = next(name for name in zone.listed() if name != zone.leader() and zone.status(name))
        url = zone.endpoint(server)
        pid = zone.pids()[server]
        guesses = itertools.count()

        async def guess(address: str) -> None:
            async with _connect(address) as http:
                for number in guesses:
                    session = f"user{number % len(self._passwords)}:wrong{number}"
                    await _call(http, url, "system.version", session)
                    await asyncio.sleep(_GUESS_INTERVAL_SECONDS)

        async def time_login(session: str) -> float:
            sent = time.monotonic()
            await _retry(self._http, url, "system.version", session)
            return time.monotonic() - sent

        with_tokens = []
        with_passwords = []
        started = time.monotonic()
        cpu_before = cpu_seconds([pid])
        async with asyncio.TaskGroup() as tasks:
            guessers = [tasks.create_task(guess(f"127.0.0.{2 + n % 8}")) for n in range(_GUESSERS)]
            for uid in list(self._passwords)[:seconds]:
                await asyncio.sleep(1)
                with_tokens.append(await time_login(self._tokens[uid]))
                with_passwords.append(await time_login(self._passwords[uid]))
            for guesser in guessers:
                guesser.cancel()
        share = (cpu_seconds([pid]) - cpu_before) / (time.monotonic() - started)
        table = Table(
            f"Seconds for a first login while {_GUESSERS} clients guess from 8 addresses",
            ("", "median", "longest"),
            f"{next(guesses):,} guesses. With the right logins, the server used {share:.0%} of a"
            f" core, and at most {peak_mb(pid):.0f} MB.",
        )
        _add_row(table, "token", with_tokens)
        _add_row(table, "password", with_passwords)
        return table


async def _measure(zone: Oned, users: int, seconds: int) -> list[Table]:
    """Prepare the running zone, and return the tables of a failover and a flood."""
    async with _connect() as http:
        clients = _Clients(zone, http)
        await clients.prepare(users)
        return [await clients.fail_over(), await clients.flood(seconds)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.logins", description=__doc__)
    parser.add_argument("--users", type=int, default=200, help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=30, help="of the flood: %(default)s")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    options = parser.parse_args()
    if not 1 <= options.seconds <= options.users:
        parser.error("--seconds must be between 1 and --users")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        zone = Oned()
        zone.directory = Path(folder)
        where = machine.describe(zone.directory, machine.pin(2))
        try:
            zone.up(3)
            tables = asyncio.run(_measure(zone, options.users, options.seconds))
        finally:
            zone.stop()
    where.report("logins", *tables, write=options.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
