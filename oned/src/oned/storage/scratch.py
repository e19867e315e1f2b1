"""Temporary directories for copies of the database, which are removed even after a kill.

Each has a lock file that its process holds. The next command that needs a directory in the same
place, or the server at its start, removes those whose lock is free.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PREFIX = ".onezone-scratch-"
_LOCK, _CONTENT = "lock", "content"


@contextmanager
def scratch_directory(parent: Path) -> Iterator[str]:
    """Yield a private, empty directory below ``parent``, and remove it afterwards."""
    remove_abandoned(parent)
    top = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
    try:
        with (top / "unlocked").open("wb") as lock:
            with suppress(OSError):  # On a file system without locks, it never counts as abandoned.
                fcntl.flock(lock, fcntl.LOCK_EX)
                (top / "unlocked").rename(top / _LOCK)
            (top / _CONTENT).mkdir(0o700)
            yield str(top / _CONTENT)
    finally:
        _remove(top)


def remove_abandoned(parent: Path) -> None:
    """Remove this user's scratch directories in ``parent`` whose process has ended."""
    for top in parent.glob(f"{PREFIX}*"):
        with suppress(OSError):
            if top.lstat().st_uid == os.geteuid() and not top.is_symlink():
                with (top / _LOCK).open("r+b") as lock:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                _remove(top)


def _remove(top: Path) -> None:
    """Remove the lock file last, so that an interrupted removal is finished later."""
    shutil.rmtree(top / _CONTENT, ignore_errors=True)
    shutil.rmtree(top, ignore_errors=True)
