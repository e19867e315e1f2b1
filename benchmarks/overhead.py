"""Compares the CPU time of starting, idling and listing hosts with that of earlier releases.

All versions run with this interpreter and its libraries, at the same time and on one CPU, so
that a machine whose speed drifts affects them alike.
"""

import argparse
import compileall
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from benchmarks import machine
from benchmarks.large_zone import workload
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ratio
from lab import history
from lab.processes import BenchmarkError, Child, free_ports, wait_until

HOSTS = 1250
STARTS = 15
COMMAND_RUNS = 11
LIST_TURNS = 15
LISTS_PER_TURN = 4
SETTLE_SECONDS = 12
IDLE_SECONDS = 30

_PROGRAMS = {"onevm": "oned.cli.programs", "onedb": "oned.cli.server.onedb"}

_Row = tuple[str, Sequence[float]]
"""The name of a figure, and its value for each version."""


class _Version:
    """A solo server and a zone of three, which run from one checkout. Neither is started yet."""

    def __init__(self, checkout: Path, folder: Path) -> None:
        self._source = checkout / "oned" / "src"
        self._folder = folder
        self._log = folder / "solo.log"
        compileall.compile_dir(self._source, quiet=1)
        api_port, admin_port = free_ports(2)
        (folder / "var").mkdir()
        (folder / "one_auth").write_text("oneadmin:benchmark")
        (folder / "oned.conf").write_text(
            f'LISTEN_ADDRESS="127.0.0.1"\nPORT={api_port}\nLOG=[SYSTEM="std"]\n'
            f'ADMIN=[LISTEN_ADDRESS="127.0.0.1", PORT={admin_port}]\n'
        )
        self._variables = {
            "PYTHONPATH": str(self._source),
            "ONED_VAR": str(folder / "var"),
            "ONED_SSH_DIR": str(folder / "ssh"),
            "ONE_AUTH": str(folder / "one_auth"),
            "ONE_XMLRPC": f"http://127.0.0.1:{api_port}/RPC2",
        }
        command = [sys.executable, "-m", "oned", "serve", "-c", str(folder / "oned.conf")]
        self.solo = Child(command, self._log, self._variables)
        self.zone = Oned(clients=0)
        self.zone.directory = folder / "zone"

    def restart_solo(self) -> float:
        """Start the solo server again, and return its CPU milliseconds until it serves."""
        if not self.solo.has_ended():
            self.solo.kill(signal.SIGTERM)
            wait_until(self.solo.has_ended, "stopped")
        self._log.write_text("")
        self.solo.start()
        _pin(self.solo.pid)
        wait_until(lambda: "serving" in self._log.read_text(), "serving")
        return _cpu_ms(self.solo.pid)

    def run_command(self, program: str, argument: str) -> float:
        """Run a command against the solo server, and return its CPU milliseconds."""
        code = f"import sys, {_PROGRAMS[program]} as cli; sys.argv[0] = {program!r}; cli.main()"
        command = [sys.executable, "-c", code, argument]
        variables = os.environ | self._variables
        with subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL) as process:
            _pin(process.pid)
            _, status, usage = os.wait4(process.pid, 0)
        if status:
            raise BenchmarkError(f"'{program} {argument}' of {self._source} failed")
        return 1000 * (usage.ru_utime + usage.ru_stime)

    def start_zone(self) -> None:
        os.environ["PYTHONPATH"] = str(self._source)
        self.zone.start(self.zone.directory)

    def pids_by_role(self) -> Mapping[str, int]:
        pids = self.zone.pids()
        leader = pids.pop(self.zone.leader())
        return {"solo server": self.solo.pid, "leader": leader, "follower": min(pids.values())}

    def list_hosts(self) -> float:
        """Call ``one.hostpool.info``, and return the leader's CPU milliseconds for one call."""
        leader = workload.Leader(self.zone)
        pid = self.pids_by_role()["leader"]
        _pin(pid)
        before = _cpu_ms(pid)
        leader.calls("hostpool.info", [()] * LISTS_PER_TURN)
        return (_cpu_ms(pid) - before) / LISTS_PER_TURN


def _pin(*pids: int) -> None:
    """Move the main threads of processes to one CPU, since the CPUs of a VM differ in speed."""
    for pid in pids:
        os.sched_setaffinity(pid, {min(os.sched_getaffinity(0))})


def _cpu_ms(pid: int) -> float:
    """Return the exact CPU time of a process, including its threads that have ended."""
    clock_id = ~pid << 3 | 2  # Linux's clock_getcpuclockid(3), which Python does not offer
    return 1000 * time.clock_gettime(clock_id)


def _written_bytes(pid: int) -> int:
    return int(re.findall(r"\nwrite_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0])


def _medians(
    versions: Sequence[_Version], turns: int, measure: Callable[[_Version], float]
) -> list[float]:
    """Measure all versions at the same time, ``turns`` times, and return the median of each."""
    with ThreadPoolExecutor(len(versions)) as pool:
        rounds = [list(pool.map(measure, versions)) for _ in range(turns)]
    return [median(values) for values in zip(*rounds, strict=True)]


def _starts(versions: Sequence[_Version]) -> Iterator[_Row]:
    yield "a server starts, ms", _medians(versions, STARTS, _Version.restart_solo)
    yield (
        "`onevm list`, ms",
        _medians(versions, COMMAND_RUNS, lambda version: version.run_command("onevm", "list")),
    )
    yield (
        "`onedb --help`, ms",
        _medians(versions, 3, lambda version: version.run_command("onedb", "--help")),
    )


def _idle(versions: Sequence[_Version]) -> Iterator[_Row]:
    for version in versions:
        version.start_zone()
    servers = [version.pids_by_role() for version in versions]
    for pids in servers:
        _pin(*pids.values())
    time.sleep(SETTLE_SECONDS)
    before = {pid: _cpu_ms(pid) for pids in servers for pid in pids.values()}
    written = {version.solo.pid: _written_bytes(version.solo.pid) for version in versions}
    time.sleep(IDLE_SECONDS)
    used = {pid: (_cpu_ms(pid) - start) / IDLE_SECONDS for pid, start in before.items()}
    rates = [(_written_bytes(pid) - start) / IDLE_SECONDS for pid, start in written.items()]
    if servers != [version.pids_by_role() for version in versions]:
        raise BenchmarkError("a leader has changed while its zone was idle")
    for role in servers[0]:
        yield f"an idle {role}, ms a second", [used[pids[role]] for pids in servers]
    yield "an idle solo server writes, bytes a second", rates


def _hosts(versions: Sequence[_Version]) -> Iterator[_Row]:
    for version in versions:
        version.start_zone()
        workload.add_infrastructure(workload.Leader(version.zone), HOSTS)
    costs = _medians(versions, LIST_TURNS, _Version.list_hosts)
    yield f"`one.hostpool.info` of {HOSTS:,} hosts, ms", costs


def main() -> None:
    parts = {"starts": _starts, "idle": _idle, "hosts": _hosts}
    parser = argparse.ArgumentParser(prog="python -m benchmarks.overhead", description=__doc__)
    parser.add_argument(
        "--against", nargs="+", default=[history.LAST_RELEASE], help="releases or commits"
    )
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    options = parser.parse_args()
    if options.write_table and set(options.only) != set(parts):
        parser.error("--write-table needs all figures")
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    columns = ("figure", *options.against, "this code", f"÷ {options.against[-1]}")
    table = Table("CPU time", columns)
    with ExitStack() as stack:
        versions = []
        for name in [*options.against, None]:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-overhead-")))
            if name:
                history.extract(name, folder, "oned/src")
            version = _Version(folder if name else history.ROOT, folder)
            stack.callback(version.solo.end)
            stack.callback(version.zone.stop)
            version.restart_solo()  # The first start also creates the database.
            versions.append(version)
        for name, part in parts.items():
            if name in options.only:
                say(f"measuring: {name}")
                for figure, values in part(versions):
                    cells = (f"{value:,.1f}" for value in values)
                    table.add(figure, *cells, ratio(values[-1], values[-2]))
    where.report("overhead", table, write=options.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
