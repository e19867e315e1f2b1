"""Runs the mutants in parallel, and records the rule and the number of seeds that find each."""

import asyncio
import json
import sys
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from lab.cpu_time import spare_seconds
from lab.processes import cpu_seconds
from proof.mutants.mutant import SCENARIO, SUITES, ZONE, Mutant, is_test
from proof.mutants.trial import CONTROL

SEEDS = 300
"""Every mutant must be found within this many seeds."""

SCENARIO_SEEDS = 8
"""For the scenario that a mutant names."""

FIRST_CONTROL_SEEDS = 10
"""Seeds that the shipped source must pass before any mutant is tried."""

SEED_SECONDS = 120.0
"""A seed that needs more CPU time hangs. Wall time would count a busy machine as a hang."""

_BLOCKED_SECONDS = 3600.0
"""A seed also hangs after this long, not counting the time for which others occupied the CPUs."""

STDERR_LINES = 5
TEXT_CHARACTERS = 120
"""Length of a violation's description in the output."""

LINE_BYTES = 1 << 20
ROOT = Path(__file__).parents[2]

Say = Callable[[str], None]
_Work = Callable[[], Awaitable["Trial"]]


@dataclass(frozen=True, slots=True)
class Trial:
    """The result for one mutant.

    Attributes:
        name: the mutant's name, or ``control``.
        seeds: the seeds up to and including the one that broke a rule.
        rule: the broken rule, or ``hang`` or ``crash``; empty if the mutant survived.
        text: the violation's description.
        runs: where those seeds ran.
    """

    name: str
    seeds: int
    rule: str
    text: str
    seconds: float
    runs: str = ZONE

    def line(self) -> str:
        verdict = f"breaks '{self.rule}'" if self.rule else "breaks no rule"
        seen = self.text.partition("\n")[0][:TEXT_CHARACTERS]
        return f"{self.name}: {verdict} after {self.seeds} seeds ({self.seconds:.0f} s) {seen}"


@dataclass(frozen=True, slots=True)
class Report:
    """A whole run."""

    trials: tuple[Trial, ...]
    control: tuple[Trial, ...]
    seconds: float

    @property
    def passed(self) -> bool:
        return all(t.rule for t in self.trials) and not any(t.rule for t in self.control)

    @property
    def control_seeds(self) -> int:
        return sum(trial.seeds for trial in self.control)

    def line(self) -> str:
        killed = [trial for trial in self.trials if trial.rule]
        hardest = max(killed, key=lambda trial: trial.seeds, default=None)
        told = f", hardest {hardest.name} after {hardest.seeds} seeds" if hardest else ""
        wrong = sum(1 for trial in self.control if trial.rule)
        return (
            f"mutants: {len(killed)} of {len(self.trials)} killed{told};"
            f" control: {self.control_seeds} seeds, {wrong} violations;"
            f" {self.seconds:.0f} s"
        )


async def _next_line(output: asyncio.StreamReader, pid: int) -> bytes:
    """Wait for the result of a seed.

    Raises:
        TimeoutError: it hangs.
    """
    begun = _cpu_seconds(pid)
    deadline = spare_seconds() + _BLOCKED_SECONDS
    while spare_seconds() < deadline:
        with suppress(TimeoutError):
            async with asyncio.timeout(SEED_SECONDS / 10):
                return await output.readline()
        if _cpu_seconds(pid) - begun > SEED_SECONDS:
            break
    raise TimeoutError


def _cpu_seconds(pid: int) -> float:
    try:
        return cpu_seconds([pid])
    except OSError:  # It has ended, and its output is still to be read.
        return 0


async def attempt(name: str, first: int, end: int, runs: str = ZONE) -> Trial:
    """Run seeds ``first`` … ``end - 1`` in a process of their own until one breaks a rule."""
    started = time.monotonic()
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *("-m", "proof.mutants.trial", name, str(first), str(end), runs),
        cwd=ROOT,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        limit=LINE_BYTES,
    )
    assert process.stdout is not None
    assert process.stderr is not None
    said = asyncio.create_task(process.stderr.read())
    seeds, rule, text = 0, "", ""
    try:
        while not rule and seeds < end - first:
            line = await _next_line(process.stdout, process.pid)
            seeds += 1
            if not line:
                rule = "crash"
                break
            told = json.loads(line)
            rule, text = str(told["rule"]), str(told["text"])
    except TimeoutError:
        seeds, rule, text = seeds + 1, "hang", f"more than {SEED_SECONDS:.0f} s"
    finally:
        if process.returncode is None and rule != "crash":
            process.kill()
        await process.wait()
    if rule == "crash":
        text = " ".join((await said).decode(errors="replace").splitlines()[-STDERR_LINES:])
    await said
    return Trial(name, seeds, rule, text, time.monotonic() - started, runs)


async def _search(mutant: Mutant, seeds: int, found_after: int) -> Trial:
    """Try its scenario, then the seed that found it last time, and only then all seeds."""
    if mutant.scenario:
        trial = await attempt(mutant.name, 0, SCENARIO_SEEDS, SCENARIO + mutant.scenario)
        if trial.rule:
            return trial
    end = seeds if mutant.runs in SUITES else 1
    if 1 < found_after <= end:
        trial = await attempt(mutant.name, found_after - 1, found_after, mutant.runs)
        if trial.rule:
            return replace(trial, seeds=found_after)
    return await attempt(mutant.name, 0, end, mutant.runs)


async def _all(work: Sequence[_Work], jobs: int, say: Say, total: int) -> list[Trial]:
    """Run the trials in order, at most ``jobs`` at a time, and print each result."""
    free = asyncio.Semaphore(jobs)
    ended = 0

    async def one(item: _Work) -> Trial:
        nonlocal ended
        async with free:
            trial = await item()
        ended += 1
        say(f"{ended:3d}/{total} {trial.line()}")
        return trial

    return list(await asyncio.gather(*(one(item) for item in work)))


def _controls(trials: Sequence[Trial], jobs: int) -> Iterator[_Work]:
    """The seeds that the mutants needed, and that the shipped source has yet to pass."""
    needed: dict[str, int] = {}
    for trial in trials:
        if trial.rule:
            needed[trial.runs] = max(trial.seeds, needed.get(trial.runs, 0))
    for runs, end in needed.items():
        passed = FIRST_CONTROL_SEEDS if runs == ZONE else 0
        step = max(FIRST_CONTROL_SEEDS, -(-(end - passed) // jobs))
        for first in range(passed, end, step):
            yield partial(attempt, CONTROL, first, min(first + step, end), runs)


async def run(
    mutants: Sequence[Mutant], *, seeds: int, jobs: int, say: Say, found_after: Mapping[str, int]
) -> Report:
    """Try all, and the shipped source on every seed that any of them needed.

    A mutant that is found on a seed which the shipped source fails, too, would prove nothing.
    ``found_after`` has the ``Trial.seeds`` of an earlier run, by name.
    """
    started = time.monotonic()
    has_seeds = not all(is_test(mutant.runs) for mutant in mutants)
    control = [await attempt(CONTROL, 0, FIRST_CONTROL_SEEDS)] if has_seeds else []
    trials: list[Trial] = []
    if not any(trial.rule for trial in control):
        work: list[_Work] = [
            partial(_search, mutant, seeds, found_after.get(mutant.name, 0)) for mutant in mutants
        ]
        trials = await _all(work, jobs, say, len(work))
        work = list(_controls(trials, jobs))
        control += await _all(work, jobs, say, len(work))
    else:
        say(control[0].line())
    return Report(tuple(trials), tuple(control), time.monotonic() - started)
