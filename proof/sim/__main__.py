"""``python -m proof.sim``: runs thousands of seeds, or prints the trace of one."""

import argparse
import math
import os
import sys
import time

from lab.results import current_commit, save_proof
from proof.sim.run import Result, in_parallel
from proof.sim.shrink import shrink
from proof.sim.suites import (
    CLOUD,
    CLOUD_FITNESS,
    FEDERATION,
    FITNESS,
    RESTORES,
    SERIES,
    SHARED,
    ZONE,
    Suite,
)
from proof.sim.table import Totals

PROGRESS_EVERY = 200


def main() -> int:
    """Run the command; 1 when a rule was broken."""
    parser = argparse.ArgumentParser(prog="python -m proof.sim", description=__doc__)
    parser.add_argument("--seeds", default="0:2000", help="A:B, from A up to but without B")
    parser.add_argument("--cloud", action="store_true", help="seeds with hosts and VMs")
    parser.add_argument("--series", action="store_true", help="series of operations on VMs")
    parser.add_argument("--restores", action="store_true", help="restores of a zone with VMs")
    parser.add_argument("--federation", action="store_true", help="three federated zones")
    parser.add_argument("--fitness", action="store_true", help="servers that are unfit to lead")
    parser.add_argument("--shared", action="store_true", help="faults of several servers, or all")
    parser.add_argument("--seconds", type=float, default=math.inf, help="stop after so long")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    parser.add_argument("--keep", default=None, help="with one seed: only these faults of its plan")
    parser.add_argument("--trace", action="store_true", help="with one seed: tell what happens")
    parser.add_argument("--hashes", action="store_true", help="print a line a seed: its trace hash")
    parser.add_argument("--keep-going", action="store_true", help="do not stop at the first fault")
    parser.add_argument("--no-shrink", action="store_true", help="do not look for a smaller plan")
    parser.add_argument("--write-table", action="store_true", help="into proof/results")
    given = parser.parse_args()
    suite = SERIES if given.series else CLOUD if given.cloud else ZONE
    suite = FEDERATION if given.federation else SHARED if given.shared else suite
    suite = RESTORES if given.restores else suite
    if given.fitness:
        suite = CLOUD_FITNESS if given.cloud else FITNESS
    first, _, end = given.seeds.partition(":")
    seeds = range(int(first), int(end) if end else int(first) + 1)
    if len(seeds) == 1 and (given.trace or given.keep is not None):
        return _tell(suite, seeds[0], _numbers(given.keep), trace=given.trace)
    commit = current_commit()
    totals = Totals()
    started = time.monotonic()
    for result in in_parallel(suite.simulate, seeds, given.jobs):
        totals.add(result)
        if given.hashes:
            print(f"{result.seed} {result.trace:08x}")
        elif totals.seeds % PROGRESS_EVERY == 0:
            print(totals.progress(len(seeds), time.monotonic() - started), flush=True)
        if result.violation is not None:
            _report(suite, result, small=not given.no_shrink)
            if not given.keep_going:
                break
        if time.monotonic() - started > given.seconds:
            break
    lacking = totals.lacking(suite.expected)
    summary = "\n".join([*lacking, totals.line(seeds.start, time.monotonic() - started)])
    if not given.hashes:
        if suite in (FEDERATION, RESTORES):
            print(totals.reached())
        print(summary)
    if given.write_table:
        save_proof(f"sim-{suite.mark}", suite.command, commit, summary)
    return 1 if totals.violations or lacking else 0


def _numbers(text: str | None) -> list[int] | None:
    return None if text is None else [int(word) for word in text.split(",") if word]


def _tell(suite: Suite, seed: int, keep: list[int] | None, *, trace: bool) -> int:
    result = suite.simulate(seed, keep=keep, verbose=trace)
    print("\n".join(result.notes))
    print(f"seed {seed}: {result.violation or 'pass'}; trace {result.trace:08x}")
    return 1 if result.violation is not None else 0


def _report(suite: Suite, result: Result, *, small: bool) -> None:
    """Print a violation, the faults that cause it, and the command that reproduces it."""
    print(f"seed {result.seed}: {result.violation}")
    command = f"{suite.command} --seeds {result.seed} --trace"
    if small:
        shrunk, kept = shrink(suite, result)
        command += f" --keep={','.join(str(number) for number in kept)}"
        print(f"with {len(kept)} faults: {shrunk.violation}")
        print("\n".join(shrunk.notes))
    print(f"again: {command}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
