"""Prints the last result of each part of `make test-all`, which proof/results/parts.csv records."""

from __future__ import annotations

import csv
import fcntl
import math
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.parts import SLOW
from tools import commands

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"

PRODUCT = ("oned", "operator", "crds", "charts", "packaging", "requirements", "Dockerfile")
CODE = (".", ":!*.md", ":!docs", ":!*/results/*")
"""Git's pathspecs of the product's source, and of that with its tests."""

NAMES = tuple(part.name for part in SLOW)


class Result(NamedTuple):
    """A part's last run, as its row has it.

    Attributes:
        commit: ends with ``-dirty`` if there were uncommitted changes.
        result: ``SKIPPED`` if no test ran.
        retries: tests that ran twice.
    """

    part: str
    commit: str = ""
    date: str = ""
    result: str = "not recorded"
    retries: str = ""
    skips: str = ""
    minutes: str = ""


@dataclass(frozen=True)
class Record:
    """The results in a checkout."""

    root: Path = commands.ROOT

    @property
    def path(self) -> Path:
        return self.root / "proof/results/parts.csv"

    def read(self, names: Sequence[str] = NAMES) -> list[Result]:
        """Return a result for each name."""
        found = _parse(self.path.read_text().splitlines() if self.path.exists() else ())
        return [found.get(name, Result(name)) for name in names]

    def save(self, result: Result) -> None:
        """Replace a part's result. Other parts may finish at the same time."""
        with self.path.open("a+", newline="") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            found = _parse(file) | {result.part: result}
            file.truncate(0)
            rows = [found[name] for name in NAMES if name in found]
            csv.writer(file, lineterminator="\n").writerows([Result._fields, *rows])

    def commit(self) -> str:
        """Return the checked-out commit, as a result names it."""
        name = (self._git("rev-parse", "--short=10", "HEAD") or "unknown").strip()
        return f"{name}-dirty" if self._git("status", "--porcelain", "--", *CODE) else name

    def behind(self, result: Result, paths: Sequence[str]) -> float:
        """Count the commits that have changed these paths since a result; uncommitted is one more.

        A result without a commit of this repository is infinitely behind.
        """
        count = self._git("rev-list", "--count", f"{result.commit}...HEAD", "--", *paths)
        if not (result.commit and count):
            return math.inf
        return int(count) + bool(self._git("status", "--porcelain", "--", *paths))

    def due(self, names: Sequence[str] = NAMES) -> list[str]:
        """Return the parts that have not passed on this code, the most outdated first."""
        ages = {each: self.behind(each, CODE) for each in self.read(names)}
        due = [each for each, age in ages.items() if age or each.result != PASSED]
        return [each.part for each in sorted(due, key=lambda it: (-ages[it], it.date))]

    def unproven(self, names: Sequence[str] = NAMES) -> list[str]:
        """Return the parts that have not passed since the product's source last changed."""
        found = self.read(names)
        return [it.part for it in found if it.result != PASSED or self.behind(it, PRODUCT)]

    def table(self, names: Sequence[str] = NAMES) -> str:
        """Return the results, each with the commits that have changed the product since."""
        rows = [(*Result._fields, "product commits since")]
        for each in self.read(names):
            count = self.behind(each, PRODUCT)
            rows.append((*each, "" if count == math.inf else str(count)))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)

    def _git(self, *arguments: str) -> str:
        """Return git's output; none if it fails, as in a checkout without history."""
        try:
            done = subprocess.run(
                ["git", *arguments], cwd=self.root, capture_output=True, text=True, check=True
            )
        except (OSError, subprocess.CalledProcessError):
            return ""
        return done.stdout


def _parse(lines: Iterable[str]) -> dict[str, Result]:
    return {row["part"]: Result(**row) for row in csv.DictReader(lines)}


if __name__ == "__main__":
    commands.say(Record().table())
