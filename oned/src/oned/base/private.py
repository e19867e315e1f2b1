"""Keeps the server's files private to its user, because they contain password hashes."""

import os
import stat
from contextlib import ExitStack, suppress
from pathlib import Path

_STATE = ("one.db*", "snapshots/*")
_OTHERS = stat.S_IRWXG | stat.S_IRWXO

_inherited: int | None = None


def begin() -> None:
    """Set the umask, so that only the owner can access the files that are created from now on."""
    global _inherited  # noqa: PLW0603 (it belongs to the process)
    if _inherited is None:
        _inherited = os.umask(_OTHERS)


def mend(directory: Path) -> None:
    """Remove group and other permissions from database files and snapshots, ignoring errors."""
    for path in (file for pattern in _STATE for file in directory.glob(pattern)):
        with suppress(OSError):
            mode = path.lstat().st_mode
            if stat.S_ISREG(mode) and mode & _OTHERS:
                path.chmod(stat.S_IMODE(mode) & ~_OTHERS)


def give_back(database: Path) -> None:
    """Change the owner of a database's root-owned files to the owner of their directory.

    Otherwise a server that does not run as root cannot open them. Does nothing unless run as root.
    """
    owner = database.parent.stat()
    if os.geteuid() != 0 or owner.st_uid == 0:
        return
    for path in database.parent.glob(f"{database.name}*"):
        if path.lstat().st_uid == 0:
            os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)


def give_back_credentials(var: Path) -> None:
    """Change the owner of a root-owned ``var/.one`` and its credentials to the owner of ``var``.

    Does nothing unless run as root, or if the directory has another group or is world-writable. The
    server's user controls ``var``, so links are not followed. Errors are ignored, because the
    directory may be read-only, and the server reports a file that it cannot read.
    """
    with suppress(OSError), ExitStack() as stack:
        owner = var.stat()
        if os.geteuid() != 0 or owner.st_uid == 0:
            return
        directory = os.open(var / ".one", os.O_DIRECTORY | os.O_NOFOLLOW)
        stack.callback(os.close, directory)
        copy = os.fstat(directory)
        # Only root may be able to change its entries while they are examined.
        if copy.st_uid or copy.st_gid or copy.st_mode & stat.S_IWOTH:
            return
        for name in os.listdir(directory):  # noqa: PTH208 (a descriptor)
            file = os.lstat(name, dir_fd=directory)
            if name.endswith(("_auth", "_key")) and file.st_nlink == 1:
                os.chown(name, owner.st_uid, owner.st_gid, dir_fd=directory, follow_symlinks=False)
        os.fchown(directory, owner.st_uid, owner.st_gid)


def release() -> None:
    """Restore the inherited umask. Call this in a child process, before it runs another program."""
    if _inherited is not None:
        os.umask(_inherited)
