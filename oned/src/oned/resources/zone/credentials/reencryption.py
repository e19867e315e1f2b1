"""Encrypts the stored secrets again, so that a replaced ``one_key`` opens none of them.

A data migration for each table replaces the encrypted attributes in its rows. Writing a row also
re-encrypts a protected zone's credentials. Each zone of a federation has its own key, and so
rewrites its own copies of the shared rows.

The migrations also run when a zone below the floor is converted. It may have values under replaced
keys, and guests' passwords unprotected.
"""

from collections.abc import Collection, Iterable
from functools import partial

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.model.accounts import protection, stored_secrets
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DECLARED, PROGRESS, DataMigration, Progress
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.tables import at_rest
from oned.model.tables.entry import Reader, Row, Value
from oned.model.tables.table import UNREAD, Layout
from oned.resources.federation import shared

PREFIX = f"{CREDENTIAL_MIGRATIONS}again-"

_WITH_COPIES = frozenset({*at_rest.TABLES, "vm_accounting"})
"""The tables that can hold a secret, apart from the pools, all of which can."""


class _Reencryption(DataMigration):
    def start(self, reader: Reader) -> Progress | None:
        """Return the first progress row for an upgrade; None if this zone has nothing to redo."""
        has_credentials = protection.is_on(reader) and self.table.name in at_rest.TABLES
        is_due = has_credentials or sealing.KeyRows.read(reader).former
        return super().start(reader) if is_due else None


def begin(draft: Draft) -> None:
    """Start the migrations from their first rows."""
    call = draft.call
    for name, migration in sorted(DECLARED.items()):
        if name.startswith(PREFIX):
            # A table that is empty now may get a row from a change that is still in flight.
            progress = DataMigration.start(migration, call.reader)
            draft.put(PROGRESS, progress or Progress(name, "", 0, 0))


def declare_migrations(pools: Collection[Layout], others: Iterable[Layout]) -> None:
    """Register a migration for each pool, and for each other table that can hold a secret.

    The others hold copies of objects, and wait for the pools, or they would get new stale copies.
    """
    for pool in pools:
        _Reencryption(_name(pool), pool, partial(_encrypt_again, pool))
    awaits_pools = partial(_is_any_running, frozenset(map(_name, pools)))
    for table in others:
        if table.name in _WITH_COPIES:
            step = partial(_encrypt_again, table)
            _Reencryption(_name(table), table, step, must_wait=awaits_pools)


def _name(table: Layout) -> str:
    return PREFIX + table.name.replace("_", "-")


def _is_any_running(names: frozenset[str], call: Call, _key: Value | Row) -> bool:
    return any(progress.name in names for progress in PROGRESS.find(call.reader))


def _encrypt_again(table: Layout, draft: Draft, key: Value | Row) -> None:
    """Write a row again if it has a value under a former key, or a protected credential.

    Raises:
        Failure: this server lacks the zone's key.
    """
    call = draft.call
    cipher = sealing.zones_key(call)
    key = key if isinstance(key, tuple) else (key,)
    if (row := table.read(call.reader, key)) is None:
        return
    values = row[len(key) :]
    new = (*key, *(cipher.renewed_in(it) if isinstance(it, str) else it for it in values))
    is_protected = protection.is_on(call.reader)
    if new != row or (is_protected and stored_secrets.has_secrets(table.name, row)):
        if shared.part_of(table.name, key[0]):
            call.replicates = True  # The object stays the same, so the federation is not told.
        draft.replace(table, key, UNREAD, new)
