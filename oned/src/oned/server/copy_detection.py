"""Detects a database that was put here without a restore command: a copied file, or a MySQL dump.

Such a database is marked as a copy. Its zone then changes nothing on hosts until it has checked
that its original, the zone from which the data came, no longer runs. A *home note*, the file
``<database>.home``, has the machine, inode and disk ID of the last run. This matters only for a
server that leads alone, because the members of a larger zone reject each other's copies.

A database that comes with its notes has moved, as its directory was copied or its machine has a new
ID. It takes none of the precautions of a restore, unless something shows that it is outdated.
"""

import time
from contextlib import suppress
from pathlib import Path

import structlog

from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import StorageError
from oned.config import Config
from oned.conversion import gate
from oned.model import activation
from oned.model.activation import Phase
from oned.model.audit import histories as audit
from oned.model.tables import zone_history
from oned.model.tables.entry import Change
from oned.resources.zone.restores import baseline, copies
from oned.server import restoring
from oned.storage import backup
from oned.storage.store import Store

_MACHINE = Path("/etc/machine-id")

_log = structlog.get_logger()


def note_restored(database: Path) -> None:
    """Write an empty note, which says that the restored ``database`` has not run anywhere yet."""
    backup.write_whole(_note(database), b"")


def settle(store: Store, *, solo: bool, config: Config | None = None) -> None:
    """Mark a database that last ran elsewhere as a copy, and write the note that it runs here.

    It is marked only if this server is the zone's only one, and the zone is not inactive already.
    Call this before a new zone is created in an empty database.
    """
    if not store.path.exists():  # It is in memory, as in the simulator.
        return
    # Stripped as the note is when it is read: the machine ID may be empty.
    here = f"{_read(_MACHINE)} {store.path.stat().st_ino} {store.state.disk}".strip()
    before = _read(_note(store.path))
    if before == here:
        return
    # Without this note, the durability note shows whether the database has run here.
    has_moved = before is not None or not store.was_here
    is_waiting = activation.phase(store) in (Phase.ASKING, Phase.INACTIVE)
    if has_moved and _leads_alone(store, solo=solo) and not is_waiting:
        _log.warning("the database is a copy, or has moved: the zone looks for its original")
        _mark(store, config or Config(), solo=solo, is_whole=bool(before) and store.was_here)
    with suppress(StorageError):  # on a full disk, the next start does this again
        backup.write_whole(_note(store.path), here.encode())


def _leads_alone(store: Store, *, solo: bool) -> bool:
    """Return True if the database has a zone, and this server is solo or its only member."""
    members = [member.server_id for member in store.configurations()[-1][1].members]
    return store.state.initialised and (solo or members == [store.state.server_id])


def _mark(store: Store, config: Config, *, solo: bool, is_whole: bool) -> None:
    """Mark the database as a copy, so that the zone looks for its original before it acts.

    This applies the whole Raft log, and begins a new log with a single change. If the directory
    ``is_whole`` and no later data is known, that change only notes the move. Otherwise it has an
    audit record, and the precautions of any restore, such as skipping IDs that the original may
    have used. A solo server also gets a new history ID, so that hosts then refuse the original.
    """
    store.apply_all()
    now = int(time.time())
    # A member keeps its history: a new one would stop the servers that have joined its zone since.
    history = [zone_history.rebuilt(store, now, SYSTEM.token)] if solo else []
    outcome = restoring.Outcome()
    may_have_moved = is_whole and not gate.is_closed(store)
    if may_have_moved and (move := restoring.note_move(store, config, outcome)) is not None:
        stamp = baseline.stamp_of(store, store.state.applied)
        statements = (*copies.marked(store, moved_from=stamp), *move.statements)
    else:
        precautions = restoring.take_precautions(store, config, outcome).statements
        record = audit.begin(store, "copied database", now)
        statements = (*copies.marked(store), *precautions, *record)
    for warning in outcome.warnings:
        _log.warning("a later copy of the zone is left out", reason=warning)
    store.force_bootstrap(
        Change((*history, *statements)),
        zone_uuid=store.state.zone_uuid,
        server_id=store.state.server_id,
        configuration=store.configurations()[-1][1],
    )
    store.sync()


def _note(database: Path) -> Path:
    """Return the path of the note beside ``database``."""
    return database.with_name(f"{database.name}.home")


def _read(path: Path) -> str | None:
    """Return a file's text without surrounding white space, or None if it cannot be read."""
    try:
        return path.read_text(errors="replace").strip()
    except OSError:
        return None
