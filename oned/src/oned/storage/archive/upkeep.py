"""Takes base snapshots and deletes expired files. Safe to kill at any point."""

from pathlib import Path

from oned.base.errors import StorageError
from oned.config.archive import ArchiveSettings
from oned.storage import snapshot
from oned.storage.archive import local_log, retention, timestamps
from oned.storage.archive.catalog import Base, History, Name
from oned.storage.archive.files import Archive
from oned.storage.archive.sealing import Seal
from oned.storage.sealed.keys import NO_KEYS, Keyring


def keep_up(
    database: Path,
    settings: ArchiveSettings,
    name: Name,
    scratch: Path,
    *,
    may_delete: bool = True,
    keyring: Keyring = NO_KEYS,
) -> None:
    """Upload a base snapshot if one is due and, with ``may_delete``, delete expired files.

    ``name`` is the archive folder of the database's current history. The zone's earlier histories
    are deleted, too, once they have expired.

    Raises:
        StorageError: the archive or the database cannot be used.
    """
    archive = Archive(settings.location, keyring)
    history = archive.history(name)
    with local_log.opened(database) as log:
        is_protected = log.is_protected()
        seal = Seal.choose(log.reader, settings, keyring)
    now = timestamps.now()
    if retention.is_base_due(history, settings, now, is_protected=is_protected, keys=seal.mark):
        path = scratch / "base"
        base = seal.apply(name, _export(database, name, path)._replace(keys=seal.mark), path)
        archive.put(name, base, path)
        history = History.of(name, [*history.files(), base])
    if not may_delete:
        return
    for file in retention.expired(history, settings, timestamps.now()):
        archive.delete(name, file)
    archive.tidy(name, has_ended=False)
    for other in archive.names():
        if retention.is_predecessor(other, name):
            former = archive.history(other)
            if retention.has_expired(former, history, settings, timestamps.now()):
                for file in former.files():
                    archive.delete(other, file)
                archive.tidy(other, has_ended=True)


def _export(database: Path, name: Name, path: Path) -> Base:
    """Write a snapshot of the database to ``path``, and return the ``Base`` that describes it.

    Raises:
        StorageError: the database was replaced, and no longer has the history ``name``.
    """
    with local_log.opened(database) as log:
        if log.name[:3] != name[:3]:
            raise StorageError("the database has been replaced")
        taken_us = timestamps.now()
        end = log.export(path)
        is_protected = log.is_protected()
    return Base(end, taken_us, snapshot.checksum(path), is_protected)
