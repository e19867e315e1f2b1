"""Writes how long each file of the last `make test` took to proof/results/test-times.csv.

The times are those of the tests' setups, calls and teardowns, which overlap on several CPUs.
"""

import csv
from collections import Counter
from collections.abc import Iterable, Mapping

from tests.parts import QUICK
from tools import commands

_TABLE = commands.ROOT / "proof/results/test-times.csv"


def render(phases: Iterable[Mapping[str, str]]) -> str:
    """Return a CSV table of the seconds and tests of each file, the slowest file first."""
    seconds: dict[str, float] = {}
    tests: Counter[str] = Counter()
    for phase in phases:
        file = phase["test"].partition("::")[0]
        seconds[file] = seconds.get(file, 0) + float(phase["seconds"])
        tests[file] += phase["phase"] == "call"
    files = sorted(seconds, key=lambda file: (-round(seconds[file], 1), file))
    return "seconds,tests,file\n" + "".join(
        f"{seconds[file]:.1f},{tests[file]},{file}\n" for file in files
    )


def main() -> None:
    reports = [commands.ROOT / f"build/tests/{part.name}.csv" for part in QUICK if not part.command]
    phases = [row for path in reports for row in csv.DictReader(path.read_text().splitlines())]
    _TABLE.write_text(render(phases))
    commands.say(f"wrote {_TABLE.relative_to(commands.ROOT)}")


if __name__ == "__main__":
    main()
