"""``python -m proof.sim.cloud.sweep``: each fault at each boundary of each operation.

A boundary is the moment after a leader has written or committed an entry, after an order or its
result was sent, and before each step of an agent. They are counted as the operation runs.
"""

import argparse
import fnmatch
import os
import random
import sys
import time
import zlib
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from functools import partial

from lab.results import current_commit, save_proof
from oned.resources.vms import lifecycle
from proof.linearizability import Outcome
from proof.sim.cloud.catalogue import CASES
from proof.sim.cloud.declarations import LOCAL
from proof.sim.cloud.hypervisor import HOME
from proof.sim.cloud.scripts import perform
from proof.sim.cloud.sweep_faults import COMMON, FAULTS
from proof.sim.cloud.tables import Step
from proof.sim.cloud.trial import FINISH_SECONDS, CloudTrial, run_cloud
from proof.sim.fork import in_a_copy
from proof.sim.rules import Broken, Violation
from proof.sim.run import Result, in_parallel

COMMAND = "python -m proof.sim.cloud.sweep"
BOUNDARIES_MAX = 500


def _faults_of(name: str) -> tuple[str, ...]:
    return (*COMMON, *CASES[name][0].faults)


SERIES = tuple(f"{name}/{fault}" for name in CASES for fault in _faults_of(name))


def _boundaries(trial: CloudTrial, name: str) -> Iterator[int]:
    """Run an operation, and stop the world at each of its boundaries."""
    world, operation, passed = trial.world, CASES[name][0], trial.world.judge.boundaries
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
            if trial.awaited_steps:
                world.rules.broken("a case reaches its steps", f"{name}: {trial.awaited_steps}")
            world.judge.require(world.judge.unfinished())
            return
        world.note(f"boundary {boundary}: {passed[-1]}")
        if not trial.awaited_steps:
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

    return run_cloud(_number(name), live, CASES[name][1], verbose=True)


@dataclass(slots=True)
class Swept:
    """Runs by series, the steps reached, the first violation and the command that repeats it."""

    name: str
    runs: Counter[str] = field(default_factory=Counter)
    steps: set[Step] = field(default_factory=set)
    violation: Violation | None = None
    again: str = ""


def sweep(name: str, chosen: Collection[str], every: int = 1) -> Swept:
    """Run an operation without a fault, and those of its series that are chosen."""
    (case, storage), faults = CASES[name], _faults_of(name)
    takes_turns = not (case.sweeps_journal and storage == LOCAL)
    swept = Swept(name, again=f"{COMMAND} {name}/agent-killed --at {BOUNDARIES_MAX}")

    def suffer(trial: CloudTrial, fault: str) -> None:
        FAULTS[fault](trial)
        trial.finish()

    def live(trial: CloudTrial) -> None:
        for boundary in _boundaries(trial, name):
            judge = trial.world.judge
            swept.steps.update(judge.tables.steps.values())
            is_turn = takes_turns and all(f"{HOME}/journal" in it for it in judge.boundaries)
            for fault in (random.Random(boundary).choice(faults),) if is_turn else faults:
                series = f"{name}/{fault}"
                if series in chosen and (boundary + _number(series)) % every == 0:
                    swept.runs[series] += 1
                    if violation := in_a_copy(trial.world, partial(suffer, trial, fault)):
                        swept.again = f"{COMMAND} {series} --at {boundary}"
                        raise Broken(violation)

    swept.violation = run_cloud(_number(name), live, storage).violation
    return swept


_ADOPTION = Step("adopt", "take_over")
"""No simulated host has OpenNebula's files. tests/oned/agent/test_adoption.py sweeps real ones."""


def unreached(steps: Collection[Step]) -> list[Step]:
    """The declared steps that are not among these."""
    declared = (Step(name, step) for name, kind in lifecycle.KINDS.items() for step in kind.STEPS)
    return [step for step in declared if step not in (*steps, _ADOPTION)]


def _choose(words: Collection[str]) -> list[str]:
    """Cases narrow down faults: ``resume power-lost`` is one series."""
    faults = [word for word in words if word in FAULTS]
    patterns = [word if "/" in word else f"{word}/*" for word in words if word not in FAULTS]
    for pattern in patterns:
        if not fnmatch.filter(SERIES, pattern):
            return []
    return [
        series
        for series in SERIES
        if any(fnmatch.fnmatch(series, pattern) for pattern in patterns or ["*"])
        and series.partition("/")[2] in (faults or FAULTS)
    ]


def main() -> int:
    """Run the command; 1 when a rule was broken."""
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    parser.add_argument("only", nargs="*", help="CASE (a glob), FAULT or CASE/FAULT; default: all")
    parser.add_argument("--every", type=int, default=1, help="a sample: one boundary in so many")
    parser.add_argument("--at", type=int, help="with CASE/FAULT: trace this boundary's run")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    parser.add_argument("--write-table", action="store_true", help="into proof/results")
    given = parser.parse_args()
    chosen = _choose(given.only)
    if not chosen or (given.at is not None and len(chosen) > 1):
        parser.error(f"name CASE/FAULT of: {', '.join(CASES)} / {', '.join(FAULTS)}")
    if given.write_table and (given.only or given.every > 1):
        parser.error("--write-table takes the whole sweep")
    if given.at is not None:
        result = _trace(chosen[0], given.at)
        print("\n".join([*result.notes, str(result.violation or "pass")]))
        return 1 if result.violation else 0
    commit, started, violations = current_commit(), time.monotonic(), 0
    runs: Counter[str] = Counter()
    steps: set[Step] = set()
    names = dict.fromkeys(series.partition("/")[0] for series in chosen)
    for swept in in_parallel(partial(sweep, chosen=chosen, every=given.every), names, given.jobs):
        runs += swept.runs
        steps |= swept.steps
        print(f"{swept.name}: {swept.runs.total()} runs", flush=True)
        if swept.violation:
            violations += 1
            print(f"broken: {swept.violation}\nagain: {swept.again}", flush=True)
    for step in () if given.only else unreached(steps):
        violations += 1
        print(f"never reached: step {step.name} of {step.kind}, which needs a case")
    summary = (
        f"sweep: {runs.total():,} runs with a fault in {time.monotonic() - started:.0f} s,"
        f" {violations} violations"
    )
    print(summary)
    if given.write_table:
        save_proof("sim-sweep", COMMAND, commit, summary)
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
