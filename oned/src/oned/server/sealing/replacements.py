"""Writes restored files, keeps those that they replace, and undoes all of it after a failure."""

import os
import secrets
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Self

from oned.base.errors import StorageError
from oned.net.pki.files import resolved
from oned.storage.engine import sync_path
from oned.storage.sealed.backups import File

SUFFIX = ".before-restore"
_PRIVATE_FOLDERS = ("ca", ".one", ".ssh")


class Replacements:
    """Context manager for a set of changed files. Its methods raise ``StorageError``.

    Attributes:
        written: the files that were created or replaced.
        kept: the new paths of the former files.
    """

    def __init__(self) -> None:
        self.written: list[Path] = []
        self.kept: list[Path] = []
        self._undo = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: type[BaseException] | None, *_details: object) -> None:
        """Undo all writes and renames if the block has raised an exception."""
        if failure is not None:
            self._undo.close()

    def put(self, path: Path, file: File, owner: tuple[int, int]) -> None:
        """Write ``file`` to ``path``, after renaming an existing file there to keep it.

        Does nothing if the content is the same. ``owner`` has the IDs of the server's user and
        group.
        """
        if content_of(path) == file.content:
            return
        self.move_aside(path)
        for created in (*_missing_parents(path), path):
            self._undo.callback(_remove, created)
        write_file(path, file, owner)
        self.written.append(path)

    def move_aside(self, path: Path) -> None:
        """Rename a file, if it exists, to a name that no earlier restore has used."""
        if not os.path.lexists(path):
            return
        names = (f"{path}{SUFFIX}-{number}" for number in count(1))
        aside = Path(next(name for name in names if not os.path.lexists(name)))
        _rename(path, aside)
        self._undo.callback(_rename, aside, path)
        self.kept.append(aside)


def content_of(path: Path) -> bytes | None:
    """Return a file's content, or None if it is missing or unreadable."""
    with suppress(OSError), resolved(path) as file:
        return file.read_bytes() if file.is_file() else None
    return None


def write_file(path: Path, file: File, owner: tuple[int, int]) -> None:
    """Write a file atomically and durably, creating missing directories.

    If this process is root, the file gets the user and group IDs in ``owner``, but keeps root as
    its user if ``file.is_roots``. Root writes in directories of the server's user, so it follows no
    link to another user's files.

    Raises:
        StorageError: it cannot be written.
    """
    user, group = owner
    with _translated(path):
        for folder in _missing_parents(path):
            with resolved(folder.parent) as parent:
                (parent / folder.name).mkdir(0o700)
                descriptor = os.open(parent / folder.name, os.O_DIRECTORY | os.O_NOFOLLOW)
                try:
                    mode = 0o700 if folder.name in _PRIVATE_FOLDERS else 0o755
                    _set_access(descriptor, mode, parent.stat().st_uid, group)
                finally:
                    os.close(descriptor)
                sync_path(parent)
        with resolved(path.parent) as parent:
            temporary = parent / f"..{secrets.token_hex(8)}"
            try:
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
                with os.fdopen(os.open(temporary, flags, 0o600), "wb") as stream:
                    _set_access(stream.fileno(), file.mode, 0 if file.is_roots else user, group)
                    stream.write(file.content)
                    stream.flush()
                    os.fsync(stream.fileno())
                temporary.replace(parent / path.name)
            finally:
                temporary.unlink(missing_ok=True)
            sync_path(parent)


def _set_access(descriptor: int, mode: int, user: int, group: int) -> None:
    """Set an open file's permissions and, if this process is root, its owner and group."""
    if os.geteuid() == 0:
        os.fchown(descriptor, user, group)
    os.fchmod(descriptor, mode & 0o777)


def _missing_parents(path: Path) -> list[Path]:
    """Return the parent directories of ``path`` that do not exist, outermost first."""
    return [folder for folder in reversed(path.parents) if not os.path.lexists(folder)]


def _rename(path: Path, target: Path) -> None:
    """Rename ``path`` to the name of ``target`` in the same directory, or raise
    ``StorageError``.
    """
    with _translated(path), resolved(path.parent) as parent:
        (parent / path.name).rename(parent / target.name)


def _remove(path: Path) -> None:
    """Delete a file or an empty directory, and ignore any failure."""
    with suppress(OSError), resolved(path.parent) as parent:
        place = parent / path.name
        if place.is_dir():
            place.rmdir()
        else:
            place.unlink()


@contextmanager
def _translated(path: Path) -> Iterator[None]:
    """Turn an ``OSError`` in the block into a ``StorageError``: ``path`` cannot be written."""
    try:
        yield
    except OSError as error:
        needs_root = isinstance(error, PermissionError) and os.geteuid() != 0
        advice = ". Run the command as root" if needs_root else ""
        raise StorageError(f"{path} cannot be written: {error.strerror}{advice}") from error
