"""Lists, stores, fetches and deletes the files of an archive."""

import re
import time
from contextlib import suppress
from pathlib import Path

from oned.base.errors import StorageError
from oned.storage import locations, snapshot
from oned.storage.archive import catalog
from oned.storage.archive.catalog import File, History, Name
from oned.storage.archive.sealing import purpose
from oned.storage.sealed import envelope
from oned.storage.sealed.keys import NO_KEYS, Keyring

_FOLDERS = ("base", "log")
_UNFINISHED = re.compile(r"\..+\.(bck|gz)\.[0-9a-f]{8}")
"""Matches the temporary name of a file that is being written to a directory."""


class Archive:
    """The archive at a location. Every method raises ``StorageError`` if it is unavailable."""

    def __init__(self, location: str, keyring: Keyring = NO_KEYS) -> None:
        self._keyring = keyring
        self.location = location
        self._root = locations.place(location)

    def names(self) -> list[Name]:
        """List the histories. A missing directory is an error: it may be an unmounted volume."""
        return sorted(filter(None, map(Name.parse, self._root.folders())))

    def history(self, name: Name) -> History:
        """List the bases and segments in the folder ``name``, and return them as a ``History``."""
        place = self._root.below(str(name))
        # List bases last, because retention deletes a base before the segments that it needs.
        paths = [
            f"{folder}/{file}"
            for folder in reversed(_FOLDERS)
            for file in place.below(folder).files()
        ]
        return History.of(name, filter(None, map(catalog.parse, paths)))

    def log_from(self, name: Name, after: int) -> History:
        """Return a ``History`` of only the segments whose first index is greater than ``after``."""
        files = self._root.below(f"{name}/log").files_after(f"{after + 1:012}")
        return History.of(name, filter(None, (catalog.parse(f"log/{it}") for it in files)))

    def histories(self) -> list[History]:
        """Return all histories that have files, ordered by the time of their newest file."""
        histories = (self.history(name) for name in self.names())
        return sorted(
            (history for history in histories if history.runs), key=lambda history: history.until_us
        )

    def put(self, name: Name, file: File, path: Path) -> None:
        """Store the local file ``path`` as ``file`` of the history ``name``.

        If the archive is a directory, that must exist, or ``StorageError`` is raised.
        """
        if isinstance(self._root, locations.Directory) and not self._root.path.is_dir():
            raise StorageError(f"there is no directory {self._root.path}")
        self._root.below(f"{name}/{file.path}").put(path, replace=True)

    def fetch(self, name: Name, file: File, directory: Path) -> Path:
        """Copy ``file`` of the history ``name`` into ``directory``, and return the copy's path.

        Its checksum is verified, and it is unsealed if it is sealed. Raises ``StorageError`` if
        either fails.
        """
        path = directory / Path(file.path).name
        self._root.below(f"{name}/{file.path}").fetch(path)
        if snapshot.checksum(path) != file.sha256:
            path.unlink()
            raise StorageError(f"{name}/{file.path} is damaged: its checksum is wrong")
        if envelope.is_sealed(path):
            try:
                key = self._keyring.opening_key(f"the archive {self.location}")
                envelope.unseal(path, path, key, purpose=purpose(name, file))
            except StorageError:
                path.unlink()
                raise
        return path

    def delete(self, name: Name, file: File) -> None:
        self._root.below(f"{name}/{file.path}").delete()

    def tidy(self, name: Name, *, has_ended: bool) -> None:
        """Delete old temporary files in the folder of the history ``name``. Does nothing on S3.

        With ``has_ended``, delete them whatever their age, and remove the history's folders if they
        are empty.
        """
        if not isinstance(self._root, locations.Directory):
            return
        top = self._root.path / str(name)
        for path in top.glob("*/.*"):
            with suppress(OSError):
                is_old = time.time() - path.stat().st_mtime > locations.LEFT_OVER_SECONDS
                if _UNFINISHED.fullmatch(path.name) and (has_ended or is_old):
                    path.unlink()
        for folder in (*(top / each for each in _FOLDERS), top) if has_ended else ():
            with suppress(OSError):  # it contains unrelated files
                folder.rmdir()
