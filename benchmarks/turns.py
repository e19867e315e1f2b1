"""Compares oned with etcd over JSON in short turns, and reports the medians of their ratios.

A shared machine's speed drifts within a minute, so two single runs differ by more than the code.
"""

import argparse
import sys
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from statistics import median

from benchmarks import machine
from benchmarks.measure import Cost, measure
from benchmarks.plan import QUICK
from benchmarks.systems.etcd import Etcd
from benchmarks.systems.oned import Oned
from benchmarks.systems.system import System
from benchmarks.tables import Table

CLIENTS = 64
TURN = replace(QUICK, seconds=1.5, warm_up=0.2)


def _turn(systems: tuple[System, System]) -> dict[str, float]:
    """Give both systems each load once, and return the ratios."""
    costs = defaultdict[str, list[Cost]](list)
    for kind in ("one", "many", "leader", "follower"):
        for system in systems:
            leader = system.leader()
            at_leader, at_follower = system.reads(leader, CLIENTS).values()
            one, many = system.writes(leader, 1), system.writes(leader, CLIENTS)
            load = {"one": one, "many": many, "leader": at_leader, "follower": at_follower}[kind]
            costs[kind].append(measure(system, leader, load, TURN))
    rates = {kind: [it.outcome.rate for it in both] for kind, both in costs.items()}
    share = {kind: ours / theirs for kind, (ours, theirs) in rates.items()}
    ours, theirs = costs["many"]
    return {
        "writes of one client, rate ÷ etcd's": share["one"],
        "writes, rate ÷ etcd's": share["many"],
        "writes, the leader's CPU time ÷ etcd's": ours.leader_cpu / theirs.leader_cpu,
        "reads on the leader, rate ÷ etcd's": share["leader"],
        "reads on a follower, rate ÷ etcd's": share["follower"],
        "reads on a follower, rate ÷ the leader's": rates["follower"][0] / rates["leader"][0],
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=11, choices=range(1, 101), metavar="N")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked, systems = parser.parse_args(), (Oned(CLIENTS), Etcd(grpc=False))
    if hint := systems[1].missing():
        sys.exit(f"etcd is not installed: {hint}")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder, ExitStack() as stack:
        where = machine.describe(Path(folder), machine.pin(2))
        for number, system in enumerate(systems):
            stack.callback(system.stop)
            system.start(Path(folder) / str(number))
        turns = [_turn(systems) for _ in range(asked.turns)]
    title = f"{CLIENTS} clients unless stated, {asked.turns} turns"
    table = Table(title, ("ratio", "median", "lowest", "highest"))
    for name in turns[0]:
        values = [each[name] for each in turns]
        table.add(name, *(f"{pick(values):.2f}" for pick in (median, min, max)))
    where.report("turns", table, write=asked.write_table)


if __name__ == "__main__":
    main()
