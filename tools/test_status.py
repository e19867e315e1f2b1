"""Prints the last result of each part of `make test-all`, which parts are due, and the total time.

proof/results/parts.csv records the results. A part is due unless it has passed with the inputs that
it has now (tests/parts/inputs.py).
"""

import csv
import fcntl
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.parts import PARTS, SLOW
from tests.parts.inputs import Inputs
from tools import commands

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"

CODE = (".", ":!*.md", ":!docs", ":!*/results/*")
"""Git's pathspecs of the files whose uncommitted changes mark a result's commit as dirty."""

NAMES = tuple(part.name for part in SLOW)


class Result(NamedTuple):
    """A part's last run, as its row has it.

    Attributes:
        commit: ends with ``-dirty`` if there were uncommitted changes.
        result: ``SKIPPED`` if no test ran.
        retries: tests that ran twice.
        minutes: wall time.
        overlap: the minutes of those during which it ran in the background of other parts.
        cpu_minutes: in the background, the CPU time of its processes. Otherwise that of the
            machine, less the background's, so that daemons and containers are included.
        inputs: ``group:digest`` for each group of its inputs when it started, separated by spaces.
    """

    part: str
    commit: str = ""
    date: str = ""
    result: str = "not recorded"
    retries: str = ""
    skips: str = ""
    minutes: str = ""
    overlap: str = ""
    cpu_minutes: str = ""
    inputs: str = ""


@dataclass(frozen=True)
class Record:
    """The results in a checkout."""

    root: Path = commands.ROOT

    @property
    def path(self) -> Path:
        return self.root / "proof/results/parts.csv"

    def read(self, names: Sequence[str] = NAMES) -> list[Result]:
        """Return a result for each name."""
        results = _parse(self.path.read_text().splitlines() if self.path.exists() else ())
        return [results.get(name, Result(name)) for name in names]

    def save(self, result: Result) -> None:
        """Replace a part's result. Other parts may finish at the same time."""
        with self.path.open("a+", newline="") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            results = _parse(file) | {result.part: result}
            file.truncate(0)
            rows = [results[name] for name in NAMES if name in results]
            csv.writer(file, lineterminator="\n").writerows([Result._fields, *rows])

    def commit(self) -> str:
        """Return the checked-out commit, as a result names it."""
        name = (self._git("rev-parse", "--short=10", "HEAD") or "unknown").strip()
        return f"{name}-dirty" if self._git("status", "--porcelain", "--", *CODE) else name

    def inputs(self, name: str) -> str:
        """Return the digests of a part's present inputs, as ``Result.inputs`` has them."""
        digests = Inputs(self.root).digests(PARTS[name])
        return " ".join(f"{group}:{digest}" for group, digest in sorted(digests.items()))

    def due(self, names: Sequence[str] = NAMES) -> dict[str, str]:
        """Return the reason of each part that is due, by name, in the order in which to run them.

        Parts that have already failed or been skipped with their present inputs come last, so
        that they do not hold up a run that is continued.
        """
        inputs = Inputs(self.root)
        untried, tried = {}, {}
        for result in self.read(names):
            recorded = dict(word.split(":") for word in result.inputs.split())
            changed = dict(recorded.items() ^ inputs.digests(PARTS[result.part]).items())
            if not inputs.files:
                untried[result.part] = "git lists no files"
            elif not recorded:
                untried[result.part] = "no inputs recorded"
            elif changed:
                untried[result.part] = f"changed: {', '.join(sorted(changed))}"
            elif result.result != PASSED:
                tried[result.part] = result.result
        return untried | tried

    def table(self, names: Sequence[str] = NAMES) -> str:
        """Return a table of the results and of why parts are due, followed by the total times."""
        results = self.read(names)
        due = self.due(names)
        rows: list[tuple[str, ...]] = [(*Result._fields[:-1], "due")]
        rows += [(*result[:-1], due.get(result.part, "no")) for result in results]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]
        due_results = [result for result in results if result.part in due]
        return "\n".join([*lines, "", f"total: {_total(results)}", f"due: {_total(due_results)}"])

    def _git(self, *arguments: str) -> str:
        """Return git's output; none if it fails, as in a checkout without history."""
        try:
            done = subprocess.run(
                ["git", *arguments], cwd=self.root, capture_output=True, text=True, check=True
            )
        except OSError, subprocess.CalledProcessError:
            return ""
        return done.stdout


def _total(results: Sequence[Result]) -> str:
    """Describe the number of these parts and their wall time, in which overlaps count once."""
    minutes = sum(float(result.minutes or 0) - float(result.overlap or 0) for result in results)
    text = f"{len(results)} parts, {minutes:.0f} minutes ({minutes / 60:.1f} hours) of wall time"
    if untimed := [result.part for result in results if not result.minutes]:
        text += f"; not yet timed: {', '.join(untimed)}"
    return text


def _parse(lines: Iterable[str]) -> dict[str, Result]:
    return {row["part"]: Result(**row) for row in csv.DictReader(lines)}


if __name__ == "__main__":
    commands.say(Record().table())
