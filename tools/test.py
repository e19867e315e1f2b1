"""Runs parts of the tests (tests/parts), prints their times, and stops what they started.

`make test` tries nothing twice. In the other parts, up to five failed tests are tried once more,
alone, and those that pass then are listed as flaky: they have a race to fix.

The result of each part of `make test-all` is recorded as soon as it ends (tools/test_status.py).
"due" names the parts that have not passed with their present inputs, so an interrupted run can be
continued. build/tests keeps the time of each test, and the output of parts in the background.
"""

import argparse
import json
import math
import os
import platform
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import IO

from lab import cpu_time
from lab.results import today
from tests.parts import GROUPS, PARTS, PREPARATIONS, QUICK, SLOW, Part
from tools import commands, leftovers, shared_hosts
from tools.envs import clusters, kind_config
from tools.idle_runner import IdleRunner
from tools.test_status import FAILED, PASSED, SKIPPED, Record, Result

CACHE = commands.ROOT / ".pytest_cache"
_REPORTS = commands.ROOT / "build/tests"
_IDLE = IdleRunner()
RETRIES_MAX = 5
"""More failures than this have a common cause."""
CPUS_MAX = 8
"""Each worker collects all tests, so more would cost memory and gain little."""

TESTS_FAILED = 1
"""pytest's exit code when it ran to the end."""


@dataclass
class Outcome:
    """The result of a part or a preparation. ``Result`` explains the times."""

    name: str
    seconds: float = 0
    overlap_seconds: float = 0
    cpu_seconds: float = 0
    failed: list[str] = field(default_factory=list)
    flaky: list[str] = field(default_factory=list)
    output: str = ""
    retries: int = 0
    skips: int = 0
    is_skipped: bool = False

    def recorded(self, commit: str, inputs: str) -> Result:
        """Return the row for this outcome of a part that started with this commit and inputs."""
        return Result(
            self.name,
            commit,
            today(),
            FAILED if self.failed else SKIPPED if self.is_skipped else PASSED,
            retries=str(self.retries),
            skips=str(self.skips),
            minutes=f"{self.seconds / 60:.1f}",
            overlap=f"{self.overlap_seconds / 60:.1f}" if self.overlap_seconds else "",
            cpu_minutes=f"{self.cpu_seconds / 60:.1f}",
            inputs=inputs,
        )


def python(arguments: Sequence[str], log: IO[str] | None = None) -> int:
    """Run Python and return its exit code. With a log, it runs at idle priority."""
    command = [sys.executable, *arguments]
    if log:
        return _IDLE.run(command, log)
    # subprocess.call would kill pytest on Ctrl-C, before its fixtures have cleaned up.
    return subprocess.Popen(command, cwd=commands.ROOT, stdin=subprocess.DEVNULL).wait()


def pytest(part: Part, outcome: Outcome, log: IO[str] | None) -> None:
    """Run a part's tests, and retry those that failed."""
    cache = CACHE / part.name
    shutil.rmtree(cache, ignore_errors=True)
    times = _REPORTS / f"{part.name}.csv"
    times.write_text("seconds,phase,outcome,test\n")
    # -P: with the repository first on the path, its directory oned/ would hide the package.
    common = ["-P", "-m", "pytest", f"--part={part.name}", f"-ocache_dir={cache}"]
    common += [f"--times={times}", "--hypothesis-profile=ci", "-v" if part.needs_cluster else "-q"]

    def failures(*arguments: str) -> list[str]:
        file = cache / "v/cache/lastfailed"
        file.unlink(missing_ok=True)
        code = python([*common, *arguments], log)
        if code and part.shared_hosts:  # A failed test may have damaged them.
            shared_hosts.discard()
        names = json.loads(file.read_text()) if code == TESTS_FAILED and file.exists() else {}
        return sorted(names) or ([part.name] if code else [])

    workers = part.workers_per_cpu * min(len(os.sched_getaffinity(0)), CPUS_MAX)
    first = outcome.failed = failures(f"-n{workers}", *part.paths)
    with suppress(FileNotFoundError):  # pytest did not get that far
        counts = json.loads((cache / "v/counts").read_text())
        outcome.skips = counts["skipped"]
        outcome.is_skipped = not (counts["passed"] or first)
    if 0 < len(first) <= RETRIES_MAX and first != [part.name] and part not in QUICK:
        print(f"\nonce more, alone: {' '.join(first)}", file=log, flush=True)
        outcome.retries, outcome.failed = len(first), failures("-n0", *first)
        if outcome.failed != [part.name]:
            outcome.flaky = sorted(set(first) - set(outcome.failed))


def _foreground_cpu_seconds() -> float:
    """Return the CPU time that the machine has used, without that of parts in the background."""
    return cpu_time.busy_seconds() - _IDLE.cpu_seconds()


def run(
    part: Part, log: IO[str] | None = None, foreground_end: Callable[[], float] | None = None
) -> Outcome:
    """Run a part, and record its result if it is a slow one.

    Args:
        part: what to run.
        log: in the background, receives its output.
        foreground_end: in the background, returns the monotonic time at which the other parts
            ended, or infinity while they run.
    """
    print(f"\n== {part.name}", file=log, flush=True)
    outcome = Outcome(part.name)
    started = time.monotonic()
    record = Record()
    tested = (record.commit(), record.inputs(part.name)) if part in SLOW else None
    cpu_seconds = _IDLE.cpu_seconds if log else _foreground_cpu_seconds
    cpu_before = cpu_seconds()
    if not part.command:
        pytest(part, outcome, log)
    elif python(part.command.split(), log):
        outcome.failed = [part.name]
    outcome.seconds = time.monotonic() - started
    outcome.cpu_seconds = max(0, cpu_seconds() - cpu_before)
    if foreground_end:
        outcome.overlap_seconds = min(outcome.seconds, max(0, foreground_end() - started))
    if tested:
        record.save(outcome.recorded(*tested))
    return outcome


def run_in_background(part: Part, foreground_end: Callable[[], float]) -> Outcome:
    """Run a part at idle priority, and write its output to a file.

    If it fails, print the output at once. Otherwise keep it in the outcome, for the final report.
    """
    path = _REPORTS / f"{part.name}.log"
    path.unlink(missing_ok=True)
    commands.say(f"\n== {part.name} starts in the background: {path}")
    with path.open("a") as log:
        outcome = run(part, log, foreground_end)
    output = path.read_text(errors="replace")
    if outcome.failed:
        commands.say(output)
    else:
        outcome.output = output
    outcome.name += " (in the background)"
    return outcome


def prepare(parts: Sequence[Part]) -> list[Outcome]:
    """Install and build what the parts need."""
    return [
        run(Part(f"prepare {name}", command=command))
        for name, command in PREPARATIONS.items()
        if any(name in part.needs for part in parts)
    ]


def run_all(parts: Sequence[Part]) -> list[Outcome]:
    """Run every part, whatever fails."""
    _REPORTS.mkdir(parents=True, exist_ok=True)
    foreground = [part for part in parts if not part.background] or parts
    background = [part for part in parts if part not in foreground]
    foreground_end = math.inf
    pool = ThreadPoolExecutor(1)
    try:
        pending = [
            pool.submit(run_in_background, part, lambda: foreground_end) for part in background
        ]
        outcomes = []
        setting = attrgetter("needs_cluster", "kind_workers", "shared_hosts")
        groups = groupby(shared_hosts.gather(foreground), setting)
        for (needs_cluster, workers, hosts), group in groups:
            os.environ[kind_config.WORKERS_VARIABLE] = str(workers or "")
            with (
                clusters.deleted_afterwards() if needs_cluster else nullcontext(),
                shared_hosts.kept() if hosts else nullcontext(),
            ):
                outcomes += [run(part) for part in group]
        foreground_end = time.monotonic()
        return outcomes + [future.result() for future in pending]
    finally:
        _IDLE.is_cancelled = True
        pool.shutdown(wait=False, cancel_futures=True)


def report(outcomes: Sequence[Outcome], seconds: float) -> None:
    """Print where the time went, and exit with an error if anything failed."""
    output = "".join(outcome.output for outcome in outcomes)
    commands.say(f"{output}\n== times on Python {platform.python_version()}")
    for outcome in (*outcomes, Outcome("total", seconds)):
        minutes, rest = divmod(round(outcome.seconds), 60)
        commands.say(f"{minutes:4}:{rest:02}  {outcome.name}{'  FAILED' if outcome.failed else ''}")
    for test in (test for outcome in outcomes for test in outcome.flaky):
        commands.say(f"flaky, passed on the second try: {test}")
    if failed := [test for outcome in outcomes for test in outcome.failed]:
        commands.fail("\n  ".join(["these failed:", *failed]))


def main() -> None:
    groups = GROUPS | {name: (part,) for name, part in PARTS.items()} | {"due": ()}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="+", choices=groups, metavar="PART", help=", ".join(groups))
    parser.add_argument("--prepare", action="store_true", help="only install what they need")
    given = parser.parse_args()
    if "due" in given.parts:
        groups["due"] = tuple(PARTS[name] for name in Record().due())
        commands.say(f"{len(groups['due'])} of {len(SLOW)} parts are due: see make test-status")
    parts = list(dict.fromkeys(part for name in given.parts for part in groups[name]))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    started = time.monotonic()
    try:
        with leftovers.stopped_afterwards():
            outcomes = prepare(parts) + ([] if given.prepare else run_all(parts))
    except KeyboardInterrupt:
        commands.fail("interrupted")
    report(outcomes, time.monotonic() - started)


if __name__ == "__main__":
    main()
