"""Finds the data from which a zone can be restored (*restore sources*), and orders it by age.

A source is this server's database, the archive of the log, or a backup. Log positions can be
compared only within one history of the zone.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from tempfile import TemporaryDirectory

from oned.base.errors import DatabaseDamaged, StorageError
from oned.cli.server.onedb.group import open_backup
from oned.cli.terminal import echo
from oned.config import Config
from oned.model.tables import zone_history
from oned.raft.types import Member
from oned.server import forced_bootstrap, identity, restoring
from oned.storage import locations, snapshot
from oned.storage.archive import timestamps
from oned.storage.archive.catalog import History, Name
from oned.storage.archive.files import Archive
from oned.storage.archive.targets import Target
from oned.storage.inspection import frozen, frozen_table
from oned.storage.sealed.backups import Manifest
from oned.storage.sealed.keys import Keyring

BACKUPS_READ = 8
"""How many of a folder's latest backups are compared. Each must be decrypted and read."""


class Kind(StrEnum):
    DATABASE = "database"
    ARCHIVE = "archive"
    BACKUP = "backup"


@dataclass(frozen=True, slots=True)
class Candidate:
    """A source, and how far its data goes.

    Attributes:
        history: that of its data; None if ``fault`` says why it cannot be read.
        position: the term and index of its last log entry.
        time_us: until when it has the zone's changes. Of an unreadable backup, when it was stored.
        members: the zone's servers at that time. An archive's listing does not have them.
        ancestors: of a database, the histories that it has left behind.
    """

    kind: Kind
    location: str
    history: Name | None = None
    position: tuple[int, int] = (0, 0)
    time_us: int = 0
    members: tuple[Member, ...] = ()
    ancestors: tuple[str, ...] = ()
    fault: StorageError | None = None

    def __str__(self) -> str:
        return f"the {self.kind} {self.location}"


def is_same_zone(one: Name, other: Name) -> bool:
    """Return True if two histories belong to one zone. A copy with its own CA is another zone."""
    return one.origin == other.origin and (
        one.zone == other.zone or "solo" in (one.zone, other.zone)
    )


def newest_first(candidates: Sequence[Candidate]) -> list[Candidate]:
    """Return the readable sources of the first readable one's zone, the newest first.

    A history that the database has left behind comes last. Of the others, the one with the latest
    time comes first: an abandoned one may have the longer log. Within a history, the position
    decides, as in a Raft election, because a lagging server receives old entries late. Equal
    sources keep their order, except that the database comes first.
    """
    known = [(source, source.history) for source in candidates if source.history]
    related = [(source, name.rebuild) for source, name in known if is_same_zone(name, known[0][1])]
    left_behind = {history for source, _ in related for history in source.ancestors}
    ends: dict[str, int] = {}
    for source, history in related:
        ends[history] = max(ends.get(history, 0), source.time_us)

    def recency(pair: tuple[Candidate, str]) -> tuple[bool, int, tuple[int, int], bool]:
        source, history = pair
        is_database = source.kind is Kind.DATABASE
        return history not in left_behind, ends[history], source.position, is_database

    return [source for source, _ in sorted(related, key=recency, reverse=True)]


def require_archive(candidates: Sequence[Candidate]) -> None:
    """Raise ``StorageError`` if the archive cannot be read, since it may be the newest source.

    An empty one counts too, as its file system may not be mounted.
    """
    for source in candidates:
        if source.kind is Kind.ARCHIVE and source.fault:
            raise StorageError(
                f"Nothing was changed: {source} may have newer changes, but cannot be used:"
                f" {source.fault}. Repair that, or if it is lost for good, add --without-archive"
            )


def was_rebuilt_from(database: Candidate, named: Candidate | None) -> bool:
    """Return True if a rebuild has made ``database``, and from ``named`` or a later point of it."""
    if database.kind is not Kind.DATABASE or not database.ancestors:
        return False
    return named is None or (
        named.history is not None
        and named.history.rebuild in database.ancestors[-2:]
        and named.position <= database.position
    )


def fetch(
    location: str, target: Target | None, directory: Path, keyring: Keyring
) -> tuple[restoring.Source, Manifest | None]:
    """Open the backup at ``location``, or with a ``target`` the archive there, in ``directory``.

    Returns the source to restore from, and the manifest of a sealed backup or None. A backup that
    this machine's ``one_key`` opens unasked gives none, so that the machine keeps its own files.
    """
    if target is not None:
        return restoring.from_archive(location, target, directory, keyring), None
    if Path(location).is_dir():
        raise StorageError(
            f"{location} is a directory: for an archive, give --time, --index or --latest"
        )
    path, manifest = open_backup(location, str(directory), keyring)
    has_files = keyring.given and manifest and manifest.files  # That of an import has none.
    return restoring.Source(path, keyring=keyring), manifest if has_files else None


def of_fetched(location: str, source: restoring.Source) -> Candidate:
    """Describe a fetched backup, or the history of an archive in which a target lies."""
    if source.route:
        return _of_history(location, source.route.history)
    header = snapshot.read_header(source.snapshot)
    with frozen_table(source.snapshot, "db_versioning") as table:
        history = Name.of(header.zone_uuid, zone_history.read(table))
        time_us = max(header.changed_at, zone_history.began(table)) * timestamps.SECOND
    members = header.configuration.members
    return Candidate(Kind.BACKUP, location, history, (header.term, header.index), time_us, members)


def of_database(path: Path) -> Iterator[Candidate]:
    """Describe the database at ``path``, which may be in use. Yield nothing if it has no zone."""
    try:
        if (owner := identity.read(path)) is None or (held := forced_bootstrap.held(path)) is None:
            return
        with frozen(path) as tables:
            if (damage := tables.rows("PRAGMA quick_check(1)")[0][0]) != "ok":
                raise DatabaseDamaged(f"it is damaged: {damage}")
            events = zone_history.read(tables)
            ((received,),) = tables.rows("SELECT MAX(timestamp) FROM logdb")
            time_us = max(int(received or 0), zone_history.began(tables)) * timestamps.SECOND
    except StorageError as error:
        yield Candidate(Kind.DATABASE, str(path), fault=error)
        return
    members = owner.configuration.members
    history = Name.of(held.zone_uuid, events)
    ancestors = tuple(events.split(".")[:-1])
    position = held.term, held.index
    yield Candidate(Kind.DATABASE, str(path), history, position, time_us, members, ancestors)


def of_nightly_backups(var: Path, scratch: Path, keyring: Keyring) -> Iterator[Candidate]:
    """Describe the latest backups in ONE_BACKUPS, or else in the state directory ``var``."""
    folder = os.environ.get("ONE_BACKUPS") or str(var / "backups")
    try:
        stored = locations.place(folder).listed()[-BACKUPS_READ:]
    except StorageError as error:
        yield Candidate(Kind.BACKUP, folder, fault=error)
        return
    for file in reversed(stored):
        try:
            with TemporaryDirectory(dir=scratch) as directory:
                source, _ = fetch(file.location, None, Path(directory), keyring)
                yield of_fetched(file.location, source)
        except StorageError as error:
            time_us = int(file.modified.timestamp()) * timestamps.SECOND
            yield Candidate(Kind.BACKUP, file.location, time_us=time_us, fault=error)


def of_archive(config: Config) -> list[Candidate]:
    """Describe the last history of each zone in the archive that oned.conf names, if any."""
    if config.archive is None:
        return []
    location = config.archive.location
    try:
        histories = [history for history in Archive(location).histories() if history.windows]
    except StorageError as error:
        return [Candidate(Kind.ARCHIVE, location, fault=error)]
    if not histories:
        return [Candidate(Kind.ARCHIVE, location, fault=StorageError("it is empty"))]
    ends = sorted((_of_history(location, each) for each in histories), key=lambda end: end.time_us)
    return list({end.history[:2]: end for end in ends if end.history}.values())


def _of_history(location: str, history: History) -> Candidate:
    """Describe the end of a history in the archive at ``location``."""
    run = history.windows[-1]
    position = run.end.term, run.end.at
    return Candidate(Kind.ARCHIVE, location, history.name, position, run.until_by(timestamps.now()))


def survey(
    named: Candidate | None, database: Path, config: Config, scratch: Path, keyring: Keyring
) -> list[Candidate]:
    """Print and return the ``named`` source, and those that the server of ``database`` knows.

    The named source, or else the database, comes first, and so decides which zone is meant.
    """
    copies = [*of_nightly_backups(database.parent, scratch, keyring), *of_archive(config)]
    copies = [copy for copy in copies if not (named and _is_same(copy, named))]
    # Read last, so that no copy is ahead of a running server.
    found = list(dict.fromkeys(filter(None, (named, *of_database(database), *copies))))
    for line in _listing(found):
        echo(line)
    return found


def _is_same(one: Candidate, other: Candidate) -> bool:
    """Return True if both are the same data in the same place, however its location is spelled."""
    if (one.kind, one.history, one.position) != (other.kind, other.history, other.position):
        return False
    first, second = locations.place(one.location), locations.place(other.location)
    if isinstance(first, locations.Directory) and isinstance(second, locations.Directory):
        return first.path.resolve() == second.path.resolve()
    return first == second


def _listing(candidates: Sequence[Candidate]) -> Iterator[str]:
    """Yield a table of the sources, the newest first. Those that cannot be used say why."""
    usable = newest_first(candidates)
    yield f"{'SOURCE':<8} {'UNTIL':<20} {'ENTRY':>9} LOCATION"
    for source in (*usable, *(source for source in candidates if source not in usable)):
        until = f"{timestamps.show(source.time_us)[:19]}Z" if source.time_us else "-"
        entry = source.position[1] if source.history else "-"
        remark = "" if source in usable else f" (not used: {source.fault or 'of another zone'})"
        yield f"{source.kind:<8} {until:<20} {entry:>9} {source.location}{remark}"
