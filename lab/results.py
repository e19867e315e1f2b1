"""Tables in docs/ that a run writes: between two marks, with date and commit."""

from __future__ import annotations

import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

ROOT = Path(__file__).parents[1]
PERFORMANCE = ROOT / "docs/reference/performance.md"
DEVELOPMENT = ROOT / "docs/development"
BEGIN, END = "<!-- table: begin -->", "<!-- table: end -->"


def current_commit() -> str:
    """The source that is about to run; with ``-dirty`` when it is no commit's.

    Recorded results do not count as changes, so that several runs can follow each other.
    """
    commit = _git("describe", "--always") or "unknown"
    changed = _git("status", "--porcelain", "--", ".", ":!docs", ":!proof/mutants/results.csv")
    return f"{commit}-dirty" if changed else commit


def _git(*arguments: str) -> str:
    if not shutil.which("git"):
        return ""
    done = subprocess.run(
        ["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    )
    return done.stdout.strip()


def today() -> str:
    return datetime.now(UTC).date().isoformat()


def write_between_marks(page: Path, body: str, name: str = "table") -> None:
    """Replace the text between ``<!-- name: begin -->`` and ``<!-- name: end -->``.

    Raises:
        ValueError: the page lacks these marks.
    """
    before, begin, rest = page.read_text(encoding="utf-8").partition(f"<!-- {name}: begin -->")
    _, end, after = rest.partition(f"<!-- {name}: end -->")
    if not end:
        raise ValueError(f"{page} has no marks named {name!r}")
    page.write_text(f"{before}{begin}\n{body}\n{end}{after}", encoding="utf-8")
