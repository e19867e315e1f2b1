"""Finds data of a restored zone that is newer than the point to which it was restored.

Such *later copies* are archives, and databases that a restore has replaced. They show what happened
after that point, such as new VMs, which is collected in a ``Future``.
"""

import glob
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from oned.base.errors import OnedError
from oned.config import Config
from oned.model.tables import zone_history
from oned.resources.zone.restores.future import Future
from oned.storage import backup
from oned.storage.archive import local_log, replay, targets
from oned.storage.archive.catalog import History, Name
from oned.storage.archive.files import Archive
from oned.storage.archive.targets import Target
from oned.storage.engine import FILES
from oned.storage.sealed.keys import Keyring
from oned.storage.store import Store

HISTORIES_READ = 8
"""How many of an archive's latest histories are read. Each costs as much as the restore."""


class Search:
    """Reads later copies into ``future``. One that cannot be read adds to ``warnings``."""

    def __init__(self, restored: Store, warnings: list[str]) -> None:
        self._restored = restored
        self._warnings = warnings
        self._own = Name.of(restored.state.zone_uuid, zone_history.read(restored))
        self.future = Future.after(restored, restored.state.applied)

    def read_databases(self, database: Path) -> None:
        """Add ``database``, and the replaced databases beside it, to ``future``.

        Skip the restored database itself, and those of other zones.
        """
        pattern = backup.aside(Path(glob.escape(database.name.partition(".replaced-")[0])), "*")
        companions = tuple(filter(None, FILES))
        for path in sorted({database, *database.parent.glob(pattern.name)} - {self._restored.path}):
            if path.exists() and not path.name.endswith(companions):
                with self._optional(str(path)), local_log.opened(path) as log:
                    if log.name.origin == self._own.origin:
                        self.future.add(log.reader, log.applied)

    def read_configured_archive(
        self, config: Config, scratch: Path, keyring: Keyring | None = None
    ) -> None:
        """Add the later data in the archive that oned.conf names, if any, to ``future``.

        The archive is replayed in the directory ``scratch``. If it cannot be read, a warning is
        recorded.
        """
        if config.archive is not None:
            with self._optional("the archive in oned.conf"):
                archive = Archive(config.archive.location, keyring or Keyring.of(config.path))
                self.read_archive(archive, archive.histories(), scratch)

    def read_archive(self, archive: Archive, histories: list[History], scratch: Path) -> None:
        """Replay the zone's archived ``histories`` to their ends, and add each result to
        ``future``.

        Histories that precede the restored one, or whose end ``future`` already has, are skipped.
        At most the last ``HISTORIES_READ`` are replayed, in the directory ``scratch``. One that
        cannot be read adds a warning.
        """
        ancestors = zone_history.read(self._restored).split(".")[:-1]
        later = [
            history
            for history in histories
            if history.windows and history.name.origin == self._own.origin
            if history.name.rebuild not in ancestors
            if history.windows[-1].end.at > self.future.known.get(history.name.rebuild, 0)
        ]
        for history in later[-HISTORIES_READ:]:
            with (
                self._optional(f"the end of history {history.name}"),
                _at_end(archive, history, scratch) as store,
            ):
                # Its credentials must be read like those of the database that will store them.
                store.offer_key(self._restored.credentials.own_key)
                self.future.add(store, store.state.applied)

    @contextmanager
    def _optional(self, what: str) -> Iterator[None]:
        """Catch an ``OnedError`` in the block, and append a warning about ``what`` instead.

        Damage after the restored point may be the very reason for the restore.
        """
        try:
            yield
        except OnedError as error:
            self._warnings.append(f"{what} cannot be searched for later VMs: {error}")


@contextmanager
def _at_end(archive: Archive, history: History, scratch: Path) -> Iterator[Store]:
    """Yield a temporary database in ``scratch``, with ``history`` replayed to its end."""
    route = targets.choose([history], Target())
    with tempfile.TemporaryDirectory(prefix=backup.SCRATCH, dir=scratch) as directory:
        store = Store(Path(directory) / "one.db")
        try:
            store.install(archive.fetch(history.name, route.base, Path(directory)))
            replay.replay(archive, route, Target(), store, Path(directory))
            yield store
        finally:
            store.close()
