"""Times every method, command and page in a cloud, and in one that is ten times as large.

The exit code is 1 if a cost more than doubles, beyond the growth of its answer.
"""

import argparse
import json
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from benchmarks import machine
from benchmarks.run import say
from benchmarks.wide import clouds, report
from benchmarks.wide.report import SHOWN, Cost, Row, Rows
from lab import history
from lab.processes import BenchmarkError

FACTOR = 10
VMS_MIN = 500
THIS = "this code"
_ROWS = "rows.jsonl"
"""The rows of the last complete run, in the folder of its large cloud."""


def measure(checkout: Path, directories: list[Path], only: str) -> Rows:
    """Time the features whose names match ``only``, with a source tree's server and commands."""
    say(f"timing {checkout}")
    with ExitStack() as stack:
        for zone in [stack.enter_context(clouds.running(checkout, it)) for it in directories]:
            clouds.wait_until_at_rest(zone)
        command = [sys.executable, "-m", "benchmarks.wide.timing", only, *map(str, directories)]
        done = subprocess.run(command, cwd=history.ROOT, stdout=subprocess.PIPE, check=False)
    if done.returncode or not done.stdout:
        raise BenchmarkError("the timing has failed" if done.returncode else "no feature matches")
    if not only:
        (directories[-1] / _ROWS).write_bytes(done.stdout)
    return _parsed(done.stdout)


def _parsed(text: bytes) -> Rows:
    lines = map(json.loads, text.splitlines())
    return {name: Row(name, Cost(*small), Cost(*large)) for name, small, large in lines}


def _earlier(commit: str, keep: Path) -> tuple[str, Path]:
    """Return a commit's or release's short ID and its source tree, which stays in ``keep``."""
    command = ["git", "rev-parse", "--short=8", history.RELEASES.get(commit, commit)]
    named = subprocess.run(command, cwd=history.ROOT, capture_output=True, text=True, check=False)
    checkout = keep / f"source-{(commit := named.stdout.strip() or commit)}"
    checkout.mkdir(exist_ok=True)
    history.extract(commit, checkout, "oned/src")
    return commit, checkout


def _sides(asked: argparse.Namespace, keep: Path) -> dict[str, Rows]:
    """Build the missing clouds, and time each source tree. The earlier one builds them."""
    builder, checkout = _earlier(asked.against, keep) if asked.against else ("own", history.ROOT)
    sizes = (asked.vms // FACTOR, asked.vms)
    built = [keep / f"{asked.shape}-{asked.seed}-{vms}-{builder}" for vms in sizes]
    for directory, vms in zip(built, sizes, strict=True):
        clouds.build(checkout, directory, clouds.SHAPES[asked.shape], asked.seed, vms)
    if not asked.against:
        return {THIS: measure(history.ROOT, built, asked.only)}
    copies = [it.with_name(f"{it.name}-upgraded") for it in built]
    for directory, copy in zip(built, copies, strict=True):
        clouds.copy(directory, copy)
    kept = built[-1] / _ROWS
    is_kept = asked.reuse and kept.exists()
    before = _parsed(kept.read_bytes()) if is_kept else measure(checkout, built, asked.only)
    return {builder: before, THIS: measure(history.ROOT, copies, asked.only)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.wide", description=__doc__)
    parser.add_argument("--shape", choices=clouds.SHAPES, default="hosting")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")
    parser.add_argument("--vms", type=int, default=5000, help="of the large cloud: %(default)s")
    parser.add_argument("--against", help="a commit or release to time too")
    parser.add_argument("--reuse", action="store_true", help="its rows of the last complete run")
    parser.add_argument("--only", default="", help="a regular expression for the features' names")
    parser.add_argument(
        "--keep", type=Path, default=history.ROOT / "build" / "wide", help="where the clouds stay"
    )
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if asked.vms < VMS_MIN:
        parser.error(f"it needs at least {VMS_MIN} VMs")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The servers must be stopped.
    (keep := asked.keep.absolute()).mkdir(parents=True, exist_ok=True)
    where = machine.describe(keep, machine.pin(2))
    sides = _sides(asked, keep)
    first, rows = next(iter(sides.values())), sides[THIS]
    failed = [name for name in report.by_growth(rows) if not rows[name].passes]
    passed = ", ".join(
        f"{sum(it.passes for it in each.values())} of {len(each)} with {side}"
        for side, each in sides.items()
    )
    summary = (
        f"The shape `{asked.shape}` with the seed {asked.seed}: {asked.vms // FACTOR:,} →"
        f" {asked.vms:,} VMs. Growth is that of the CPU time, divided by that of the answer.\n"
        f"Features whose growth is at most {report.GROWTH_MAX}: {passed}."
    )
    tables = [
        report.table("The worst by growth", report.by_growth(first)[:SHOWN], sides),
        report.table("The costliest", report.by_cost(first)[:SHOWN], sides),
        *([report.table("Failed", failed, sides)] if failed else []),
    ]
    where.report("wide", summary, *tables, write=asked.write_table)
    sys.exit(bool(failed))


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
    except KeyboardInterrupt:
        sys.exit("benchmarks: interrupted. The finished clouds are kept")
