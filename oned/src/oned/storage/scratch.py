"""Temporary directories for copies of the database, which are removed even after a kill.

Each has a lock file that its process holds. The next command that needs a directory in the same
place, or the server at its start, removes those whose lock is free.
"""

import errno
import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

PREFIX = ".onezone-scratch-"
_LOCK = "lock"
_CONTENT = "content"
_ATTEMPTS = 8


@contextmanager
def scratch_directory(parent: Path) -> Iterator[str]:
    """Yield a private, empty directory below ``parent``, and remove it afterwards.

    This first removes the scratch directories that this user's ended processes left there.
    """
    remove_abandoned(parent)
    for _ in range(_ATTEMPTS):
        with ExitStack() as stack:
            top = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
            stack.callback(shutil.rmtree, top, ignore_errors=True)
            try:
                lock = stack.enter_context((top / _LOCK).open("ab"))
                with suppress(OSError):  # Without locks, no directory counts as abandoned.
                    fcntl.flock(lock, fcntl.LOCK_EX)
                (top / _CONTENT).mkdir(0o700)
            except FileNotFoundError:  # Another command removed it before it was locked.
                continue
            yield str(top / _CONTENT)
            return
    raise OSError(errno.EBUSY, "temporary directories keep disappearing", str(parent))


def remove_abandoned(parent: Path) -> None:
    """Remove this user's scratch directories in ``parent`` whose process has ended."""
    for top in parent.glob(f"{PREFIX}*"):
        with suppress(OSError):
            if top.lstat().st_uid == os.geteuid() and not top.is_symlink():
                with (top / _LOCK).open("ab") as lock:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(top, ignore_errors=True)
                top.rmdir()  # NFS keeps an open file, and so its directory.
