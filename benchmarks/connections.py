"""What HTTPS costs a client that opens a new connection for each call, as pyone does.

The last release over plain HTTP, and this code over both protocols, answer in turns.
"""

import argparse
import os
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

import pyone

from benchmarks import machine
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ms, ratio
from lab import history
from lab.processes import BenchmarkError

TURNS = 500


def _start(stack: ExitStack, release: str | None) -> Oned:
    """Start one server of a release, or of this code. It stops with ``stack``."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-benchmarks-")))
    if release:
        history.extract(release, folder, "oned/src")
    os.environ["PYTHONPATH"] = str((folder if release else history.ROOT) / "oned" / "src")
    zone = Oned(clients=0)
    zone.directory = folder / "zone"
    stack.callback(zone.stop)
    zone.up(1)
    return zone


def _client(zone: Oned, scheme: str) -> pyone.OneServer:
    url = f"{scheme}://127.0.0.1:{zone.port(zone.leader())}/RPC2"
    authority = str(zone.directory / "trusted" / "ca.crt")
    return pyone.OneServer(url, session=zone.session, https_verify=authority)


def _seconds_for_a_call(client: pyone.OneServer) -> float:
    sent = time.perf_counter()
    client.system.version()
    return time.perf_counter() - sent


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.connections", description=__doc__)
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    options = parser.parse_args()
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    with ExitStack() as stack:
        earlier, current = _start(stack, history.LAST_RELEASE), _start(stack, None)
        clients = {
            f"{history.LAST_RELEASE}, HTTP": _client(earlier, "http"),
            "this code, HTTP on loopback": _client(current, "http"),
            "this code, HTTPS": _client(current, "https"),
        }
        turns = [list(map(_seconds_for_a_call, clients.values())) for _ in range(TURNS)]
    medians = [median(seconds) for seconds in zip(*turns, strict=True)]
    table = Table(f"`one.system.version` by pyone, median of {TURNS}", ("server", "ms", "ratio"))
    for name, seconds in zip(clients, medians, strict=True):
        table.add(name, ms(seconds), ratio(seconds, medians[0]))
    where.report("connections", table, write=options.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
