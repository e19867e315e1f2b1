"""Turns protection on, and converts the stored credentials with data migrations.

Every change is encrypted on its way into the log, so writing a row again encrypts it. Each table
that can hold credentials has a migration that does so. ``digests`` has those for passwords.
"""

from collections.abc import Iterable
from functools import partial

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.model.accounts import protection, stored_secrets
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DECLARED, PROGRESS, DataMigration, Progress
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.tables import at_rest, attributes
from oned.model.tables.entry import Row, Value
from oned.model.tables.table import UNREAD, Layout


def begin(call: Call) -> None:
    """Turn protection on, store the mark of the zone's key, and start the data migrations.

    Nothing happens if protection is on already. Later decisions wait until this change is applied,
    so every row is either written in its protected form, or visited by a migration.

    Raises:
        Failure: this server lacks the zone's key.
    """
    if protection.is_on(call.reader):
        return
    with Draft(call) as draft:
        draft.put(attributes.ROWS, protection.ON)
        draft.put(attributes.ROWS, sealing.key_mark(sealing.zones_key(call)))
        for name, migration in sorted(DECLARED.items()):
            if name.startswith(CREDENTIAL_MIGRATIONS) and not migration.is_automatic:
                # A table that is empty now may get a row from a change that is still in flight.
                draft.put(PROGRESS, migration.start(call.reader) or Progress(name, "", 0, 0))


def declare_migrations(tables: Iterable[Layout]) -> None:
    """Register a migration for each table that can hold credentials, given all ``tables``."""
    by_name = {table.name: table for table in tables}
    for name in at_rest.TABLES:
        DataMigration(
            CREDENTIAL_MIGRATIONS + name.replace("_", "-"),
            by_name[name],
            partial(_encrypt, by_name[name]),
            is_automatic=False,
        )


def _encrypt(table: Layout, draft: Draft, key: Value | Row) -> None:
    """Write a row again, unchanged, if it holds a credential."""
    key = key if isinstance(key, tuple) else (key,)
    row = table.read(draft.call.reader, key)
    if row and stored_secrets.has_secrets(table.name, row):
        draft.replace(table, key, UNREAD, row)
