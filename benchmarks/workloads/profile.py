"""Profiles the leader with py-spy while 64 clients write, and sums the samples by package."""

import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

from benchmarks.measure import Generator
from benchmarks.plan import Plan, Results
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from lab.processes import BenchmarkError

CLIENTS = 64
SAMPLES_A_SECOND = 500
ROWS = 12
GRACE_SECONDS = 30.0
_FRAME = re.compile(r"oned/(\w+)(?:\.py|/)")


PROFILER = Path(sys.executable).with_name("py-spy")


def missing() -> str:
    """The command that installs the profiler; empty when it is here."""
    return "" if PROFILER.exists() else "make deps"


def run(system: Oned, plan: Plan, directory: Path) -> Results:
    """Count samples of the leader's stack by their innermost package of oned."""
    table = Table(
        f"Where the leader's time goes, {CLIENTS} clients that write",
        ("package of oned", "% of its samples", "of these in libraries"),
        "A sample counts for the innermost function of ours on the stack.",
    )
    if hint := missing():
        table.add(f"not installed: {hint}")
        return Results([table])
    leader = system.leader()
    load = system.writes(leader, CLIENTS)
    generator = Generator(load, seconds=plan.warm_up + 2 * plan.seconds)
    output = directory / "leader.stacks"
    command = [str(PROFILER), "record", "--format", "raw", "--nonblocking", "--output", str(output)]
    command += ["--rate", str(SAMPLES_A_SECOND), "--duration", str(max(1, int(plan.seconds)))]
    command += ["--pid", str(system.pids()[leader])]
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=plan.seconds + GRACE_SECONDS, check=False
    )
    generator.end()
    generator.outcome()
    if done.returncode:
        raise BenchmarkError(f"py-spy failed: {done.stderr.strip()[-500:]}")
    packages, libraries = _count(output.read_text())
    total = sum(packages.values())
    for package, samples in packages.most_common(ROWS):
        table.add(
            package, f"{100 * samples / total:.0f}", f"{100 * libraries[package] / samples:.0f} %"
        )
    return Results([table])


def _count(stacks: str) -> tuple[Counter[str], Counter[str]]:
    """Count the samples of each package, and those that were in a library that it called."""
    packages: Counter[str] = Counter()
    libraries: Counter[str] = Counter()
    for line in stacks.splitlines():
        stack, _, count = line.rpartition(" ")
        frames = stack.split(";")
        for depth, frame in enumerate(reversed(frames)):
            found = _FRAME.search(frame)
            if found is not None and found[1] not in ("cli", "daemon", "__main__"):
                package = found[1]
                libraries[package] += int(count) if depth else 0
                break
        else:
            package = "none: HTTP server and event loop"
            libraries[package] += int(count)
        packages[package] += int(count)
    return packages, libraries
