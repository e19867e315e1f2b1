"""``python -m proof.hostile``: lists of 100 MB, and sixty hostile clients with half a core.

Each in a zone of its own: a writer and heartbeats must get through.
"""

import argparse
import http.client
import json
import os
import statistics
import subprocess
import sys
import time
import xmlrpc.client
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from proof.hostile import lists, zone
from proof.hostile.clients import CLIENTS, prepare
from proof.hostile.share import limited_to
from proof.hostile.zone import Zone

_HOSTILE = (sys.executable, "-m", "proof.hostile.clients")

SHARE = 0.5
"""The share of a core for all hostile clients together."""

PAUSE_SECONDS = 0.02
"""Between two writes of the normal client."""

SLOWER = 5.0
"""How much slower the writer's 99th percentile may get."""

MEMORY = 1 << 30
"""The limit of a server's pod, by default."""


@dataclass
class Writer:
    """A client that writes one document after the other on one connection."""

    url: str
    session: str
    seconds: list[float] = field(default_factory=list)
    errors: int = 0
    _connection: http.client.HTTPConnection | None = None

    def write_for(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            started = time.monotonic()
            try:
                self._write()
            except OSError, http.client.HTTPException, AssertionError:
                self.errors += 1
                self.close()
            self.seconds.append(time.monotonic() - started)
            time.sleep(PAUSE_SECONDS)
        self.close()

    def _write(self) -> None:
        if self._connection is None:
            self._connection = http.client.HTTPConnection(urlsplit(self.url).netloc, timeout=30)
        body = xmlrpc.client.dumps((self.session, 'NAME="a" B=1', 7), "one.document.allocate")
        self._connection.request("POST", "/RPC2", body)
        answer: Any = xmlrpc.client.loads(self._connection.getresponse().read())[0][0]
        assert answer[0], answer

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    @property
    def p99(self) -> float:
        return statistics.quantiles(self.seconds, n=100)[-1]


@dataclass(frozen=True)
class Result:
    """What the hostile clients did to the zone."""

    before: Writer
    during: Writer
    terms: tuple[int, int]
    led: bool
    most_memory: int
    late: float
    said: str
    limited: bool

    @property
    def passed(self) -> bool:
        return (
            self.led
            and self.terms[0] == self.terms[1]
            and not self.during.errors
            and self.during.p99 <= SLOWER * self.before.p99
            and self.most_memory < MEMORY
        )

    @property
    def name(self) -> str:
        share = f"{SHARE:g} of a core" if self.limited else "NOT limited, there are no cgroups"
        return f"{CLIENTS} hostile clients ({share})"

    def __str__(self) -> str:
        return (
            f"writer's p99 {1000 * self.before.p99:.0f} ms before,"
            f" {1000 * self.during.p99:.0f} ms during, {len(self.during.seconds)} writes,"
            f" {self.during.errors} errors; {'the same leader' if self.led else 'ANOTHER leader'}"
            f" in term {self.terms[0]} to {self.terms[1]}; {self.most_memory >> 20} MiB at most;"
            f" event loop late by at most {self.late:g} s"
        )


def besiege(running: Zone, seconds: float) -> Result:
    """Attack the leader of a zone."""
    documents = prepare(running.leader()["endpoint"], running.session)
    leader = running.leader()
    before = Writer(leader["endpoint"], running.session)
    before.write_for(seconds / 3)
    first, late = zone.status(leader), zone.lateness(leader)
    during = Writer(leader["endpoint"], running.session)
    with limited_to(SHARE, f"hostile-{os.getpid()}") as group:
        hostile = subprocess.Popen(
            [*_HOSTILE, leader["endpoint"], str(seconds), json.dumps(documents)],
            stdout=subprocess.PIPE,
            text=True,
        )
        if group is not None:
            group.write_text(str(hostile.pid))
        during.write_for(seconds)
        said, _ = hostile.communicate(timeout=60)
    last = zone.status(leader)
    return Result(
        before,
        during,
        (first["term"], last["term"]),
        last["state"] == "leader",
        max(zone.peak_memory(server) for server in running.servers),
        zone.latest(late, zone.lateness(leader)),
        said.strip(),
        group is not None,
    )


def attacked(seconds: float) -> Result:
    """Start a zone, and attack its leader for so long."""
    with zone.running() as running:
        return besiege(running, seconds)


def main() -> int:
    """Attack zones, and say in a line each what came of it."""
    parser = argparse.ArgumentParser(prog="python -m proof.hostile", description=__doc__)
    parser.add_argument("--seconds", type=float, default=60.0, help="of the sixty clients")
    given = parser.parse_args()
    results: list[lists.Result | Result] = []
    with zone.running() as running:
        lists.prepare(running.leader()["endpoint"], running.session)
        results += [lists.measured(running, readers) for readers in lists.READERS]
    results.append(attacked(given.seconds))
    for result in results:
        print(f"{result.name}: {result}: {'pass' if result.passed else 'FAIL'}")
    return 0 if all(result.passed for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
