"""What federation costs: the delay of a shared write, local writes, and the time of a join.

Each figure is a ratio of two measurements that take turns, so that both see the same machine.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
import xmlrpc.client
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from benchmarks import machine
from benchmarks.generator import Load
from benchmarks.measure import Generator
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table, ms
from lab.processes import BenchmarkError

_SESSION = "oneadmin:benchmark"
_CLIENTS = 64
_SERIAL = "########"
_WAIT_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class Plan:
    """How much is measured. Each zone is loaded for ``seconds`` in each of the ``rounds``."""

    writes: int = 500
    rounds: int = 9
    seconds: float = 1.5
    users: int = 10_000
    joins: int = 3


class Figure(NamedTuple):
    name: str
    measured: str
    reference: str
    ratio: float


@contextmanager
def _zone(directory: Path, *, is_single: bool = False) -> Iterator[Oned]:
    directory.mkdir()
    (directory / "one_auth").write_text(_SESSION)
    zone = Oned()
    zone.directory = directory
    try:
        if is_single:
            zone.up(1)
        else:
            zone.start(directory)
        yield zone
    finally:
        zone.stop()


@contextmanager
def _calls(zone: Oned) -> Iterator[Callable[..., Any]]:
    """Provide calls to the leader over one connection."""

    def call(method: str, *parameters: object) -> Any:
        succeeded, value, *_ = getattr(leader.one, method)(_SESSION, *parameters)
        if not succeeded:
            raise BenchmarkError(value)
        return value

    with xmlrpc.client.ServerProxy(zone.endpoint(zone.leader())) as leader:
        yield call


def _command(zone: Oned, program: str, *words: str | Path) -> float:
    """Run a command as the zone's administrator, and return its seconds."""
    environment = os.environ | {
        "HOME": str(zone.directory),
        "ONE_AUTH": str(zone.directory / "one_auth"),
        "ONE_XMLRPC": zone.endpoint(zone.leader()),
    }
    command, began = [Path(sys.executable).with_name(program), *words], time.perf_counter()
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=_WAIT_SECONDS, check=False
    )
    if done.returncode:
        raise BenchmarkError(f"{program} failed: {done.stderr}")
    return time.perf_counter() - began


def _join(zone: Oned, master: Oned) -> float:
    with _calls(master) as call:
        token = call("federation.invite", zone.directory.name, 600)
    return _command(zone, "onezone", "federation", "join", token)


def _delay(master: Oned, slave: Oned, plan: Plan) -> Figure:
    local, shared = [], []
    with _calls(master) as in_master, _calls(slave) as in_slave:
        user = in_master("user.allocate", "changed", "a-secret", "")
        for number in range(plan.writes):
            value, began = f"value-{number}", time.perf_counter()
            in_master("document.update", 0, f"NOTE={value}", 0)
            local.append(time.perf_counter() - began)
            began = time.perf_counter()
            in_master("user.update", user, f"NOTE={value}", 1)
            while value not in in_slave("userpool.info"):
                if time.perf_counter() - began > _WAIT_SECONDS:
                    raise BenchmarkError("a write does not reach the slave")
            shared.append(time.perf_counter() - began)
            time.sleep(0.005)  # The slave's next request must not delay the next local write.
    ours, theirs = median(shared), median(local)
    name = "a write in the master until a read in the slave shows it, against a local write"
    return Figure(name, f"{ms(ours)} ms", f"{ms(theirs)} ms", ours / theirs)


def _rates(lone: Oned, federated: dict[str, Oned], plan: Plan) -> Iterator[Figure]:
    zones = [lone, *federated.values()]
    rates: dict[Oned, list[float]] = {zone: [] for zone in zones}
    for number in range(plan.rounds):
        first = number % len(zones)
        for zone in zones[first:] + zones[:first]:
            load = zone.writes(zone.leader(), _CLIENTS)
            outcome = Generator(load, seconds=plan.seconds, warm_up=plan.seconds / 5).outcome()
            if outcome.failed:
                raise BenchmarkError(f"local writes failed: {outcome.errors}")
            rates[zone].append(outcome.rate)
    for role, zone in federated.items():
        ratio = median(ours / theirs for ours, theirs in zip(rates[zone], rates[lone], strict=True))
        name = f"local writes of {_CLIENTS} clients in the {role}, against a lone zone"
        measured, reference = (f"{median(rates[it]):,.0f}/s" for it in (zone, lone))
        yield Figure(name, measured, reference, ratio)


def _joining(master: Oned, directory: Path, plan: Plan) -> Figure:
    """A restore fills one database, so these zones have one server too."""
    leader, backup = master.leader(), directory / "master.bck"
    call = master.call(leader, "one.user.allocate", f"user-{_SERIAL}", "a-secret", "")
    load = Load(master.port(leader), (call,) * 16, b"<boolean>1<", serial=_SERIAL.encode())
    if Generator(load, seconds=_WAIT_SECONDS, most=plan.users).outcome().total < plan.users:
        raise BenchmarkError(f"{plan.users} users were not created in time")
    _command(master, "onedb", "backup", backup, "-s", master.directory / leader / "var" / "one.db")
    joins, restores = [], []
    for number in range(plan.joins):
        with _zone(directory / f"new-{number}", is_single=True) as zone:
            restores.append(_command(zone, "onedb", "restore", backup, "-s", zone.directory / "db"))
            joins.append(_join(zone, master))
            with _calls(zone) as in_zone:
                in_zone("user.info", plan.users)
    ours, theirs = median(joins), median(restores)
    name = f"onezone federation join with {plan.users:,} users, against onedb restore"
    return Figure(name, f"{ours:.2f} s", f"{theirs:.2f} s", ours / theirs)


def run(directory: Path, plan: Plan) -> list[Figure]:
    with (
        _zone(directory / "master") as master,
        _zone(directory / "slave") as slave,
        _zone(directory / "lone") as lone,
    ):
        _join(slave, master)
        figures = [_delay(master, slave, plan)]
        figures += _rates(lone, {"master": master, "slave": slave}, plan)
    with _zone(directory / "large", is_single=True) as master:
        return [*figures, _joining(master, directory, plan)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.federation", description=__doc__)
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bench-federation-") as made:
        where = machine.describe(Path(made), machine.pin(2))
        figures = run(Path(made), Plan())
    note = "Medians. Each zone has three servers on loopback, but only one for the join."
    table = Table("Federation", ("", "measured", "reference", "ratio"), note)
    for each in figures:
        table.add(*each[:3], f"{each.ratio:.2f}")
    where.report("federation", table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
