"""Times every feature in two running zones, in turns, and prints a ``report.Row`` for each as JSON.

Run it with the source tree under test on PYTHONPATH. A cost is the CPU time of the server, plus
that of the command, without Python's start. The first try fills caches, and the least of the later
ones counts, since other work on the machine and in the server only ever adds to a try.
"""

import asyncio
import json
import re
import sqlite3
import sys
import time
import xmlrpc.client
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp
from click.testing import CliRunner

from benchmarks.wide import features
from benchmarks.wide.features import Feature, Probe
from benchmarks.wide.report import Cost, Row
from oned.cli import programs

TRIES = 3
DOUBTED_TRIES = 9
"""A feature that seems to grow gets this many."""
_ENOUGH_MS = 1000
"""No further try begins when the later ones have cost this much."""
_PAUSE_SECONDS, _PAUSES_MAX = 0.0005, 20

_load = cache(programs.load)


class _Try(NamedTuple):
    ms: float
    size: int


class _Caller:
    """One user of one zone."""

    def __init__(self, directory: Path, session: str) -> None:
        (server,) = json.loads((directory / "zone.json").read_text())["servers"]
        self._endpoint, self._pid = server["endpoint"], server["pid"]
        self._database = directory / server["name"] / "var" / "one.db"
        self._session = session or (directory / "one_auth").read_text().strip()
        self._auth = directory / f"{self._session.partition(':')[0]}_auth"
        self._auth.write_text(self._session)
        origin = self._endpoint.removesuffix("/RPC2")
        self.web = aiohttp.ClientSession(
            origin, headers={"Origin": origin, "X-OneZone-Console": "1"}
        )

    async def log_in(self) -> None:
        user, _, password = self._session.partition(":")
        login = {"user": user, "password": password}
        async with self.web.post("/console/session", json=login, raise_for_status=True) as answer:
            self.web.headers["Cookie"] = answer.headers["Set-Cookie"].partition(";")[0]

    def _resolved(self, value: object) -> Any:
        if not isinstance(value, Probe):
            return value
        with closing(sqlite3.connect(f"file:{self._database}?mode=ro", uri=True)) as database:
            if not database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", value).fetchone():
                return -1
            sql = f"SELECT oid FROM {value.table} ORDER BY name != ?, oid LIMIT 1"
            return (database.execute(sql, (features.PROBE,)).fetchone() or (0,))[0]

    def prepared(self, feature: Feature) -> Any:
        """Return a feature's request with the IDs of this zone."""
        if isinstance(feature.request, dict):
            return {key: self._resolved(it) for key, it in feature.request.items()}
        return [*map(self._resolved, feature.request)]

    def _server_ms(self) -> float:
        """Return the server's CPU time. While it runs, Linux updates that only at each tick."""
        for _ in range(_PAUSES_MAX):
            if Path(f"/proc/{self._pid}/stat").read_text().rpartition(") ")[2][0] != "R":
                break
            time.sleep(_PAUSE_SECONDS)
        return 1000 * time.clock_gettime(~self._pid << 3 | 2)  # what clock_getcpuclockid returns

    async def time(self, through: str, request: Any) -> _Try:
        server, client = self._server_ms(), time.process_time()
        size = len(await self._answer(through, request))
        client = 1000 * (time.process_time() - client) if through == "command" else 0
        return _Try(self._server_ms() - server + client, size)

    async def _answer(self, through: str, request: Any) -> bytes | str:
        if through == "command":
            name, *words = request
            variables = {"ONE_XMLRPC": self._endpoint, "ONE_AUTH": str(self._auth)}
            return CliRunner().invoke(_load(name), words, env=variables).stdout_bytes
        if through == "view":
            async with self.web.ws_connect("/console/live", max_msg_size=0) as socket:
                await socket.send_json({"main": request})
                async for message in socket:
                    if "key" in message.json():
                        return str(message.data)
            raise ConnectionError(f"{request} closed the page with the code {socket.close_code}")
        if through == "form":
            posted = self.web.post("/console/form", json=request, raise_for_status=True)
        else:
            body = xmlrpc.client.dumps((self._session, *request[1:]), request[0])
            posted = self.web.post("/RPC2", data=body, raise_for_status=True)
        async with posted as answer:
            return await answer.read()


def _cost(tries: list[_Try]) -> Cost:
    return Cost(tries[0].ms, min(it.ms for it in tries[1:]), tries[-1].size)


async def _measure(name: str, feature: Feature, callers: list[_Caller]) -> Row:
    requests = [caller.prepared(feature) for caller in callers]
    small, large = tries = list[_Try](), list[_Try]()
    while True:
        for caller, request, own in zip(callers, requests, tries, strict=True):
            own.append(await caller.time(feature.through, request))
        if len(large) > 1:
            row = Row(name, _cost(small), _cost(large))
            wanted = TRIES if row.passes else DOUBTED_TRIES
            if len(large) >= wanted or sum(it.ms for it in large[1:]) > _ENOUGH_MS / (
                1 if not row.passes else 10
            ):
                return row


async def _run(only: str, directories: list[Path]) -> None:
    for prefix, session in (("", ""), ("tenant: ", features.TENANT)):
        callers = [_Caller(directory, session) for directory in directories]
        try:
            for caller in callers:
                await caller.log_in()
            for feature in features.find():
                if re.search(only, name := prefix + feature.name):
                    print(json.dumps(await _measure(name, feature, callers)), flush=True)
        finally:
            for caller in callers:
                await caller.web.close()


if __name__ == "__main__":
    asyncio.run(_run(sys.argv[1], [*map(Path, sys.argv[2:])]))
