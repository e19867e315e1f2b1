"""Counts what common operations cost, and fails if one exceeds its budget by more than 3 %."""

import argparse
import faulthandler
import gc
import os
import sys
import tempfile
from pathlib import Path

from tests.costs import budgets
from tests.costs.budgets import Cost
from tests.costs.stage import Stage

HANG_SECONDS = 170
"""After this much real time, the run prints its stack and fails."""


def measure() -> dict[str, Cost]:
    """Return the cost of each operation. Afterwards, this process has no real clock."""
    (stage := Stage()).take_over()
    gc.disable()
    from tests.costs import idle_pass, operations, zone  # noqa: PLC0415 (they bind the clock)

    with tempfile.TemporaryDirectory(prefix="oned-costs-") as folder:
        costs = dict(operations.measure(zone.Zone(stage, Path(folder))))
    return costs | dict(idle_pass.measure())


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.costs", description=__doc__)
    parser.add_argument("--functions", action="store_true", help="list the calls by function")
    parser.add_argument("--write-budgets", action="store_true", help=f"into {budgets.FILE.name}")
    asked = parser.parse_args()
    if sys.flags.hash_randomization:  # The order of sets must repeat.
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
    faulthandler.dump_traceback_later(HANG_SECONDS, exit=True)
    costs = measure()
    for operation, cost in costs.items():
        print(f"{operation}: {', '.join(f'{n:g} {unit}' for unit, n in cost.amounts.items())}")
        for function, count in sorted(cost.functions.items()) if asked.functions else ():
            if count:
                print(f"  {count:9.2f}  {function}")
    counted = {operation: dict(cost.amounts) for operation, cost in costs.items()}
    if asked.write_budgets:
        budgets.write(counted)
        return 0
    for excess in (excesses := budgets.excesses(counted, budgets.read())):
        print(f"over budget: {excess}")
    return 1 if excesses else 0


if __name__ == "__main__":
    status = main()
    sys.stdout.flush()
    os._exit(status)  # The servers' threads were never started, and cannot be joined.
