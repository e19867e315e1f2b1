"""The locked dependencies as wheels, for another Python than this one."""

from __future__ import annotations

import hashlib
import platform
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from tools import commands

GLIBC = ("manylinux2014", "manylinux_2_17", "manylinux_2_28", "manylinux_2_34")


def collect(version: str, locks: Sequence[Path], folder: Path) -> None:
    """Fetch what is locked into ``folder``, unless it is there.

    This machine's pip already knows how to reach a package index (a mirror, a proxy, its CA).

    Args:
        version: of Python, as 3.13.
        locks: files with hashes.
        folder: nothing else is left in it.
    """
    content = hashlib.sha256(
        version.encode() + b"".join(lock.read_bytes() for lock in locks)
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
