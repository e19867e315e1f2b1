"""Runs other programs. Imports only the standard library, because it runs before .venv exists."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NoReturn

ROOT = Path(__file__).resolve().parent.parent
"""The repository."""
PYTHON_VERSION = (ROOT / ".python-version").read_text().strip()
"""The Python that the project requires, and that its images and packages carry."""


def say(text: str) -> None:
    """Print a line and flush it, since the output is often a pipe."""
    print(text, flush=True)


def fail(problem: str, *, next_command: str | None = None) -> NoReturn:
    """Exit with the problem and, if there is one, the command to run next."""
    hint = f"\n  next: {next_command}" if next_command else ""
    sys.exit(f"error: {problem}{hint}")


def require(*programs: str) -> None:
    """Exit unless all programs are on the PATH."""
    if missing := [name for name in programs if shutil.which(name) is None]:
        fail(f"these programs are needed, and are not on the PATH: {', '.join(missing)}")


def run(*command: object, quiet: bool = False, env: Mapping[str, str] | None = None) -> None:
    """Run a command in the repository, and exit with its output if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(
        words,
        cwd=ROOT,
        env=env,
        check=False,
        text=True,
        stdout=subprocess.PIPE if quiet else None,
        stderr=subprocess.STDOUT if quiet else None,
    )
    if done.returncode:
        tail = "\n".join((done.stdout or "").splitlines()[-40:])
        fail(f"{' '.join(words)}: exit code {done.returncode}\n{tail}".rstrip())


def output(*command: object, stdin: str | None = None) -> str:
    """Return the standard output of a command, and exit if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=ROOT, check=False, text=True, capture_output=True, input=stdin)
    if done.returncode:
        fail(f"{' '.join(words)}: exit code {done.returncode}\n{done.stderr.strip()}")
    return done.stdout.strip()


def answers(*command: object, seconds: float = 60) -> bool:
    """Return whether a command exists and succeeds in time."""
    try:
        done = subprocess.run(
            [str(word) for word in command],
            cwd=ROOT,
            check=False,
            capture_output=True,
            timeout=seconds,
        )
    except (FileNotFoundError, subprocess.TimeoutExpired):
        return False
    return done.returncode == 0
