"""Removes password digests, which are fast and unsalted, from a protected zone.

One data migration replaces them by slow hashes in the users' rows. Those rows are shared, so a
slave of a federation only waits for the master's hashes. A second migration replaces them in the
federation's log, which has earlier versions of these rows.

A digest can arrive at any time, for example from a master whose accounts were rolled back. The
change that stores one also makes the migration visit that row, so the zone counts as converting
for as long as it has any.
"""

import msgspec
from msgspec.structs import replace

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import passwords, protection
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.federation.log import LOG, Record, SharedRow
from oned.model.tables import attributes
from oned.model.tables.entry import Statement
from oned.model.tables.table import BY_KEY
from oned.resources.accounts import password_hashes
from oned.resources.federation import rebuilds
from oned.resources.hooks import bodies

_USERS_PER_BATCH = 8
"""A batch takes up to a second to hash, and a failover discards that work."""

_USERS = User.KIND.rows


def _hash_password(draft: Draft, oid: int) -> None:
    """Replace a user's digest by its slow hash. For oneadmin, delete a rebuild's stale copy too."""
    sealing.zones_key(draft.call)  # Without the key, an encrypted digest would be overlooked.
    password_hashes.convert(draft, [draft.call.load(User, oid)])
    if oid == ONEADMIN:
        # Even if this zone has no such row, a standby that replays the change may have one.
        draft.clear(attributes.ROWS, rebuilds.ADMIN)


def _awaits_master(call: Call, oid: int) -> bool:
    """Return True in a recovering master, or if only another zone may hash this user's digest."""
    own = call.membership
    return own.recovery is not None or (not own.writes_shared and _has_digest(call, oid))


def _has_digest(call: Call, oid: int) -> bool:
    """Return True if a user exists, and its stored password is a digest."""
    user = call.peek(User, oid)
    return user is not None and password_hashes.has_digest(user)


def _users_with_digests(record: Record) -> dict[SharedRow, User]:
    """Map each row of a log record that has a digest to its parsed user."""
    users = {
        change: User.parse(str(change.row[2]))
        for change in record.rows
        if change.row and change.table == _USERS.name
    }
    return {change: user for change, user in users.items() if password_hashes.has_digest(user)}


def _decode(body: str) -> Record:
    """Parse a record of the federation's log from its stored JSON."""
    return msgspec.json.decode(body, type=Record)


def _clean_record(draft: Draft, sequence: int) -> None:
    """Replace each digest in a log record by the user's current slow hash, or else by nothing.

    A lagging slave that replays the record gets the current password a little early.
    """
    call = draft.call
    sealing.zones_key(call)
    stored = LOG.get(call.reader, sequence)
    assert stored is not None
    record = _decode(stored.body)
    cleaned = {}
    for change, user in _users_with_digests(record).items():
        current = call.peek(User, user.oid)
        password = current.password if current and current.name == user.name else ""
        user.password = password if passwords.is_slow_hash(password) else ""
        cleaned[change] = replace(change, row=user.row())
    if cleaned:
        record = replace(record, rows=tuple(cleaned.get(change, change) for change in record.rows))
        draft.put(LOG, stored._replace(body=msgspec.json.encode(record).decode()))


def _awaits_hashes(call: Call, sequence: int) -> bool:
    """Return True if a log record has the digest of a user who has no slow hash yet."""
    stored = LOG.get(call.reader, sequence)
    users = _users_with_digests(_decode(stored.body)).values() if stored else ()
    return any(_has_digest(call, user.oid) for user in users)


_IN_USERS = DataMigration(
    f"{CREDENTIAL_MIGRATIONS}passwords",
    _USERS,
    _hash_password,
    is_automatic=False,
    batch_rows=_USERS_PER_BATCH,
    must_wait=_awaits_master,
)
_IN_LOG = DataMigration(
    f"{CREDENTIAL_MIGRATIONS}logged-passwords",
    LOG,
    _clean_record,
    is_automatic=False,
    must_wait=_awaits_hashes,
)


def schedule_removal(call: Call) -> tuple[Statement, ...]:
    """Return the statements that make the migrations visit the digests which a call stores.

    There are none in an unprotected zone.
    """
    written = [change for change in call.changes if BY_KEY.get(change.sql) in (_USERS, LOG)]
    if not (written and protection.is_on(call.reader)):
        return ()
    oids = [
        oid
        for oid, body in bodies.written(_USERS, written)
        if body and password_hashes.has_digest(User.parse(body))
    ]
    sequences = [
        sequence
        for sequence, body in bodies.written(LOG, written)
        if body and _users_with_digests(_decode(body))
    ]
    due = ((_IN_USERS, oids), (_IN_LOG, sequences))
    return tuple(migration.rewind(call.reader, min(keys)) for migration, keys in due if keys)
