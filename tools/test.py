"""Runs parts of the tests (tests/parts.py), prints their times, and stops what they started.

`make test` tries nothing twice. In the other parts, up to five failed tests are tried once more,
alone, and those that pass then are listed as flaky: they have a race to fix.

The result of each part of `make test-all` is recorded as soon as it ends (tools/test_status.py).
"due" names the parts that have not passed on this code, so an interrupted run can be continued.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import IO

from lab.results import today
from tests.parts import GROUPS, PARTS, PREPARATIONS, QUICK, SLOW, Part
from tools import commands, leftovers
from tools.envs import clusters, kind_config
from tools.test_status import FAILED, PASSED, SKIPPED, Record, Result

CACHE = commands.ROOT / ".pytest_cache"
RETRIES_MAX = 5
"""More failures than this have a common cause."""
CPUS_MAX = 8
"""Each worker collects all tests, so more would cost memory and gain little."""

WHEN_IDLE = ("chrt", "--idle", "0", "nice", "-n", "19")
TESTS_FAILED = 1
"""pytest's exit code when it ran to the end."""


@dataclass
class Outcome:
    """The result of a part or a preparation."""

    name: str
    seconds: float = 0
    failed: list[str] = field(default_factory=list)
    flaky: list[str] = field(default_factory=list)
    output: str = ""
    retries: int = 0
    skips: int = 0
    is_skipped: bool = False

    def recorded(self, commit: str) -> Result:
        result = FAILED if self.failed else SKIPPED if self.is_skipped else PASSED
        counts = str(self.retries), str(self.skips), f"{self.seconds / 60:.1f}"
        return Result(self.name, commit, today(), result, *counts)


def python(arguments: Sequence[str], log: IO[str] | None = None) -> int:
    """Run Python and return its exit code. With a log, it runs at idle priority."""
    process = subprocess.Popen(
        [*(WHEN_IDLE if log else ()), sys.executable, *arguments],
        cwd=commands.ROOT,
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=log,
        start_new_session=log is not None,
    )
    if log:  # Linux shares the CPU between sessions first, whatever their processes' priority.
        with suppress(OSError):
            Path(f"/proc/{process.pid}/autogroup").write_text("19")
    return process.wait()


def pytest(part: Part, outcome: Outcome, log: IO[str] | None) -> None:
    """Run a part's tests, and retry those that failed."""
    cache = CACHE / part.name
    shutil.rmtree(cache, ignore_errors=True)
    # -P: with the repository first on the path, its directory oned/ would hide the package.
    common = ["-P", "-m", "pytest", f"--part={part.name}", f"-ocache_dir={cache}"]
    common += ["--hypothesis-profile=ci", "-v" if part.needs_cluster else "-q"]

    def failures(*arguments: str) -> list[str]:
        file = cache / "v/cache/lastfailed"
        file.unlink(missing_ok=True)
        code = python([*common, *arguments], log)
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


def run(part: Part, log: IO[str] | None = None) -> Outcome:
    print(f"\n== {part.name}", file=log, flush=True)
    outcome, started = Outcome(part.name), time.monotonic()
    commit = Record().commit() if part in SLOW else ""
    if not part.command:
        pytest(part, outcome, log)
    elif python(part.command.split(), log):
        outcome.failed = [part.name]
    outcome.seconds = time.monotonic() - started
    if commit:
        Record().save(outcome.recorded(commit))
    return outcome


def run_in_background(part: Part) -> Outcome:
    """Run a part at idle priority, and keep its output for the end."""
    with tempfile.TemporaryFile("a+", errors="replace") as log:
        outcome = run(part, log)
        log.seek(0)
        outcome.output = log.read()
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
    background = [part for part in parts if part.background and len(parts) > 1]
    foreground = [part for part in parts if part not in background]
    pool = ThreadPoolExecutor(1)
    try:
        pending = [pool.submit(run_in_background, part) for part in background]
        outcomes = []
        groups = groupby(foreground, lambda part: (part.needs_cluster, part.kind_workers))
        for (needs_cluster, workers), group in groups:
            os.environ[kind_config.WORKERS_VARIABLE] = str(workers or "")
            with clusters.deleted_afterwards() if needs_cluster else nullcontext():
                outcomes += [run(part) for part in group]
        return outcomes + [each.result() for each in pending]
    finally:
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
        done = len(SLOW) - len(groups["due"])
        commands.say(f"{done} of {len(SLOW)} parts have passed on this code: see make test-status")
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
