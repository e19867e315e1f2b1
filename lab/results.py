"""Saves the results of runs, which name their date, commit and machine."""

import os
import platform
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


def processors() -> str:
    """Return the model and the number of this machine's CPUs."""
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    models = (it.partition(":")[2].strip() for it in lines if it.startswith("model name"))
    return f"{next(models, platform.machine())}, {os.cpu_count()} CPUs"


def machine() -> str:
    return f"{processors()}, CPython {platform.python_version()}"


def save_proof(name: str, command: str, commit: str, text: str) -> None:
    """Save a result in proof/results, below a line that says how, when and where it was found."""
    save(PROOF / f"{name}.md", f"`{command}`, {today()}, commit {commit}; {machine()}.\n\n{text}")


def save(path: Path, text: str) -> None:
    """Replace the result of the previous run."""
    path.write_text(f"{text.strip()}\n", encoding="utf-8")
