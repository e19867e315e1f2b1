"""Earlier commits of this repository, to run beside the present code."""

import shutil
import subprocess
import tomllib
from pathlib import Path

from lab.processes import BenchmarkError

ROOT = Path(__file__).resolve().parents[1]
RELEASES = {
    "0.1": "451b6f1",
    "0.2": "e20b589",
    "0.3": "87c7525e",
    "0.4": "09bc1d6b",
    "0.5": "b47dec71",
    "0.6": "ed14b612",
    "0.7": "3b49096d",
}
_VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
LAST_RELEASE = [it for it in RELEASES if not _VERSION.startswith(f"{it}.")][-1]
"""The release that this checkout upgrades from, and is compared with: never its own version."""


class UnknownCommit(BenchmarkError):
    """A shallow clone or a source archive lacks the history."""


def is_available() -> bool:
    """Whether git is installed and this checkout has the commits of all releases."""
    command = ["git", "cat-file", "-e", RELEASES["0.1"]]
    return bool(shutil.which("git")) and not (
        subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode
    )


def extract(commit: str, folder: Path, *paths: str) -> None:
    """Put the files of a commit or release into an existing folder: all, or those in ``paths``."""
    command = ["git", "archive", RELEASES.get(commit, commit), *paths]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise UnknownCommit(f"no commit {commit} here: {archive.stderr.decode().strip()}")
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
