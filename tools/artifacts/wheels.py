"""Builds our wheels, and downloads those of the locked dependencies for any version of Python."""

import hashlib
import platform
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from tools import commands

OLDEST_GLIBC = (2, 31)
"""Debian 11's, the oldest of the systems that the packages are for."""
GLIBC = ("manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, OLDEST_GLIBC[1] + 1)))
"""pip takes only the tags that it is given, and a project's may differ by architecture."""
CACHE = commands.ROOT / "build"
"""Holds what builds download."""


def build(project: str, folder: Path) -> Path:
    """Build the wheel of a project's folder, such as oned, and return it."""
    before = set(folder.glob("*.whl"))
    commands.run(
        sys.executable, "-m", "pip", "--disable-pip-version-check", "wheel", "-q",
        "--no-build-isolation", "--no-deps", "-w", folder, commands.ROOT / project, quiet=True,
    )  # fmt: skip
    (wheel,) = set(folder.glob("*.whl")) - before
    return wheel


def collect(version: str, locks: Sequence[Path], folder: Path) -> None:
    """Download the locked wheels to ``folder``, unless it is up to date.

    This uses the local pip, which knows the mirror, proxy and CA of the package index.

    Args:
        version: Python's version, such as 3.15.
        locks: requirements files with hashes.
        folder: emptied before the download.
    """
    content = hashlib.sha256(
        f"{version} {GLIBC}".encode() + b"".join(lock.read_bytes() for lock in locks)
    ).hexdigest()
    stamp = folder / ".content"
    if stamp.exists() and stamp.read_text() == content:
        return
    commands.say(f"fetching the locked dependencies for Python {version}")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    machine = platform.machine()
    platforms = [word for name in GLIBC for word in ("--platform", f"{name}_{machine}")]
    for lock in locks:
        commands.run(
            sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check",
            "--require-hashes", "--no-deps", "--only-binary=:all:", "--implementation", "cp",
            "--python-version", version, *platforms, "-d", folder, "-r", lock,
        )  # fmt: skip
    stamp.write_text(content)
