"""Saves the results of runs, which name their date and commit."""

from __future__ import annotations

import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

ROOT = Path(__file__).parents[1]
BENCHMARKS = ROOT / "benchmarks/results"
PROOF = ROOT / "proof/results"


def current_commit() -> str:
    """Return the checked-out commit, with ``-dirty`` if the source has changed.

    Recorded results do not count as changes, so that several runs can follow each other.
    """
    commit = _git("describe", "--always") or "unknown"
    changed = _git("status", "--porcelain", "--", ".", ":!docs", ":!*/results/*")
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


def save(path: Path, text: str) -> None:
    """Replace the result of the previous run."""
    path.write_text(f"{text.strip()}\n", encoding="utf-8")
