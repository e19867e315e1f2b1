"""Has oned become slower? Runs the quick benchmarks of an earlier commit and of this code in turns.

Each side runs its own benchmarks on its own servers, with this interpreter and its libraries. Turns
cancel out a machine whose speed drifts. The exit code is 1 if a median is more than 10 % worse.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from benchmarks import machine, together
from benchmarks.plan import Values
from benchmarks.run import WORKLOADS, say
from benchmarks.tables import Table
from lab import history, processes
from lab.processes import BenchmarkError

TOLERANCE = 0.1

_MEASURE = """
import json, pathlib, sys, tempfile
from benchmarks import plan, run
with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
    results = run.run([run.Oned()], plan.QUICK, set(sys.argv[1:]), pathlib.Path(name))
print(json.dumps(results.values))
"""
"""Source text, because the earlier commit may lack this module."""

_RATES = ("writes oned", "reads", "apply")
"""Values for which higher is better. The others are seconds, bytes and failures."""


def measure(checkout: Path, workloads: Sequence[str]) -> Values:
    """Run the benchmarks of a checkout once."""
    done = subprocess.run(
        [sys.executable, "-c", _MEASURE, *workloads],
        cwd=checkout,
        env=os.environ | {"PYTHONPATH": str(checkout / "oned" / "src")},
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise BenchmarkError(done.stderr)
    values: Values = json.loads(done.stdout.splitlines()[-1])
    return values


def in_turns(earlier: Path, runs: int, only: Sequence[str]) -> tuple[list[Values], list[Values]]:
    """Alternate between the earlier checkout and this one, and return the runs of each."""
    # Earlier commits restart a killed server while its last thread still holds the port.
    shutil.copy(processes.__file__, earlier / "benchmarks")
    old, new = [], []
    for number in range(1, runs + 1):
        say(f"run {number} of {runs}")
        old.append(measure(earlier, only))
        new.append(measure(history.ROOT, only))
    return old, new


def judge(old: Sequence[Values], new: Sequence[Values]) -> tuple[Table, list[str]]:
    """The table, and the names of the values that are worse."""
    table = Table(f"Median and range of {len(new)} runs", ("value", "old", "new", "new / old", ""))
    worse = []
    for name in new[0]:
        if not all(name in run for run in (*old, *new)):
            continue
        sides = [[run[name] for run in runs] for runs in (old, new)]
        before, after = map(median, sides)
        loss = before - after if name.startswith(_RATES) else after - before
        if loss > TOLERANCE * before:
            worse.append(name)
        ratio = f"{after / before:.2f}" if before else ""
        table.add(name, *map(_summary, sides), ratio, "**worse**" if name in worse else "")
    return table, worse


def _summary(values: Sequence[float]) -> str:
    form = ",.0f" if median(values) >= 100 else ".3g"  # noqa: PLR2004 - three digits
    return f"{median(values):{form}} ({min(values):{form}} to {max(values):{form}})"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.compare", description=__doc__)
    parser.add_argument("commit", help="the earlier one")
    parser.add_argument("--runs", type=int, default=5, help="of each side: %(default)s")
    measured = [name for name in WORKLOADS if name != "profile"]
    how = parser.add_mutually_exclusive_group()
    how.add_argument("--only", nargs="+", choices=measured, default=measured)
    how.add_argument("--together", action="store_true", help="both at once, for a noisy machine")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if asked.write_table and asked.only != measured:
        parser.error("--write-table needs all workloads")
    where = machine.describe(Path(tempfile.gettempdir()), machine.pin(2))
    with tempfile.TemporaryDirectory(prefix="oned-earlier-") as folder:
        history.extract(asked.commit, Path(folder))
        if asked.together:
            old, new = together.run(Path(folder), asked.runs)
        else:
            old, new = in_turns(Path(folder), asked.runs, asked.only)
    table, worse = judge(old, new)
    verdict = f"worse than {asked.commit}: {', '.join(worse) or 'nothing'}"
    name = "compared-together" if asked.together else "compared"
    where.report(name, table, verdict, write=asked.write_table)
    return 1 if worse else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
