"""``python -m proof.sim.cloud.sweep``: each fault at each boundary of each operation.

A boundary is the moment after a leader has written or committed an entry, after an order or its
result was sent, and before each step of an agent. They are counted as the operation runs.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
import zlib
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from functools import partial

from lab.results import DEVELOPMENT, current_commit, today, write_between_marks
from proof.linearizability import Outcome
from proof.sim.cloud import faults
from proof.sim.cloud.operations import OPERATIONS, perform
from proof.sim.cloud.trial import FINISH_SECONDS, CloudTrial, run_cloud
from proof.sim.fork import in_a_copy
from proof.sim.liveness import ELECTED
from proof.sim.rules import Broken, Violation
from proof.sim.run import Result, in_parallel

PAGE = DEVELOPMENT / "simulator.md"
COMMAND = "python -m proof.sim.cloud.sweep"
BOUNDARIES_MAX = 500
TAKEOVER_SECONDS = 0.1
"""For a new leader to connect to hosts, and to send their orders."""

_Fault = Callable[[CloudTrial], None]


def _of_leader(fault: _Fault) -> _Fault:
    """Agents wait at the boundary, so that the next leader finds them there and not finished."""

    def begin(trial: CloudTrial) -> None:
        world, former = trial.world, trial.leader()
        for host in world.hosts.values():
            faults.stall_agents(world, host)
        fault(trial)
        trial.wait(
            2 * ELECTED,
            lambda: trial.has_leader() and trial.leader() is not former,
            "a leader is elected",
        )
        world.run(TAKEOVER_SECONDS)

    return begin


def _of_hosts(fault: faults.HostFault) -> _Fault:
    def begin(trial: CloudTrial) -> None:
        for host in trial.world.hosts.values():
            fault(trial.world, host)

    return begin


FAULTS = {
    "leader-killed": _of_leader(lambda trial: trial.leader().crash(power_lost=True)),
    "leader-cut-off": _of_leader(lambda trial: trial.isolate(trial.leader())),
    "leader-paused": _of_leader(lambda trial: trial.leader().pause()),
    "agent-killed": _of_hosts(faults.kill_agents),
    "power-lost": _of_hosts(faults.lose_power),
    "journal-lost": _of_hosts(faults.lose_journal),
}
SERIES = tuple(f"{operation}/{fault}" for operation in OPERATIONS for fault in FAULTS)


def _boundaries(trial: CloudTrial, name: str) -> Iterator[int]:
    """Run an operation, and stop the world at each of its boundaries."""
    world, operation, passed = trial.world, OPERATIONS[name], trial.world.judge.boundaries
    for word in operation.before.split():
        trial.begin(perform(trial, word))
        trial.come_to_rest()
    trial.begin(perform(trial, operation.calls))
    for boundary in range(BOUNDARIES_MAX):
        passed.clear()
        world.run(FINISH_SECONDS, lambda: bool(passed) or trial.is_at_rest())
        if trial.users.outcomes[Outcome.FAILED]:
            world.rules.broken("a healed zone takes writes", f"a call of {name} was refused")
        if not passed:
            world.judge.require(world.judge.unfinished())
            return
        world.note(f"boundary {boundary}: {passed[-1]}")
        yield boundary
    world.rules.broken("every order finishes", f"{name} has no end")


def _number(name: str) -> int:
    return zlib.crc32(name.encode())


def _trace(series: str, boundary: int) -> Result:
    """One run of one of ``SERIES``. It has no fault if the operation ends before that boundary."""
    name, fault = series.split("/")

    def live(trial: CloudTrial) -> None:
        if boundary in _boundaries(trial, name):  # runs up to it
            trial.world.note(f"fault {fault}")
            FAULTS[fault](trial)

    return run_cloud(_number(name), live, verbose=True)


@dataclass(slots=True)
class Swept:
    """The number of runs by series; the first violation, and the command that shows it again."""

    runs: Counter[str] = field(default_factory=Counter)
    violation: Violation | None = None
    again: str = ""


def sweep(name: str, chosen: Collection[str], every: int = 1) -> Swept:
    """Run an operation without a fault, and those of its series that are chosen."""
    swept = Swept(again=f"{COMMAND} {name}/agent-killed --at {BOUNDARIES_MAX}")

    def suffer(trial: CloudTrial, fault: str) -> None:
        FAULTS[fault](trial)
        trial.finish()

    def live(trial: CloudTrial) -> None:
        for boundary in _boundaries(trial, name):
            for fault in FAULTS:
                series = f"{name}/{fault}"
                if series in chosen and (boundary + _number(series)) % every == 0:
                    swept.runs[series] += 1
                    if violation := in_a_copy(trial.world, partial(suffer, trial, fault)):
                        swept.again = f"{COMMAND} {series} --at {boundary}"
                        raise Broken(violation)

    swept.violation = run_cloud(_number(name), live).violation
    return swept


def main() -> int:
    """Run the command; 1 when a rule was broken."""
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    parser.add_argument("only", nargs="*", help="OPERATION, FAULT or OPERATION/FAULT; default: all")
    parser.add_argument("--every", type=int, default=1, help="a sample: one boundary in so many")
    parser.add_argument("--at", type=int, help="with OPERATION/FAULT: trace this boundary's run")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    parser.add_argument("--write-table", action="store_true", help="into docs/development")
    given = parser.parse_args()
    chosen = [it for it in SERIES if not given.only or {it, *it.split("/")} & set(given.only)]
    if not chosen or (given.at is not None and len(chosen) > 1):
        parser.error(f"name OPERATION/FAULT of: {', '.join(OPERATIONS)} / {', '.join(FAULTS)}")
    if given.write_table and (given.only or given.every > 1):
        parser.error("--write-table takes the whole sweep")
    if given.at is not None:
        result = _trace(chosen[0], given.at)
        print("\n".join([*result.notes, str(result.violation or "pass")]))
        return 1 if result.violation else 0
    commit, started, violations = current_commit(), time.monotonic(), 0
    runs: Counter[str] = Counter()
    names = dict.fromkeys(series.partition("/")[0] for series in chosen)
    for swept in in_parallel(partial(sweep, chosen=chosen, every=given.every), names, given.jobs):
        runs += swept.runs
        for series, count in swept.runs.items():
            print(f"{series}: {count} boundaries", flush=True)
        if swept.violation:
            violations += 1
            print(f"broken: {swept.violation}\nagain: {swept.again}", flush=True)
    summary = (
        f"sweep: {runs.total():,} runs with a fault in {time.monotonic() - started:.0f} s,"
        f" {violations} violations: {'FAIL' if violations else 'pass'}"
    )
    print(summary)
    if given.write_table:
        write_between_marks(PAGE, f"{today()}, commit {commit}. {summary}", "sweep")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
