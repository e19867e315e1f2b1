"""Decides whether MySQL or SQLite is authoritative when a server opens its schema. No I/O."""

from __future__ import annotations

from enum import Enum, auto

from oned.errors import StorageError
from oned.storage.mirror_schema import Replica
from oned.storage.server_state import ServerState


class Task(Enum):
    """What the schema needs when it is opened."""

    NOTHING = auto()
    CATCH_UP = auto()
    """Apply the entries that it lacks, or else fill it."""
    FILL = auto()
    TAKE = auto()
    """The server is empty, and loads the schema's content."""


def decide(
    found: Replica | None,
    state: ServerState,
    *,
    server: str,
    name: str,
    others: bool,
    fresh: bool,
    solo: bool,
    is_in_log: bool,
) -> Task:
    """Decide what to do with a schema that holds ``found``.

    Args:
        found: the schema's position; None if it is empty.
        state: the state of this server's SQLite database.
        server: this server's name.
        name: the schema's name, for messages.
        others: whether other servers vote in the zone.
        fresh: this server never had a database.
        solo: there is no leader that could send it the content.
        is_in_log: this server's log has the schema's last applied entry.

    Raises:
        StorageError: it is another server's schema, or the administrator must choose which content
            to keep.
    """
    if found is not None and found.server != server and not found.was_restored:
        raise StorageError(
            f"the schema {name} holds the tables of {found.server}, and this is {server}: each"
            " server needs a schema of its own (DB_NAME in oned.conf)"
        )
    if found is None or found.index < 0:
        return Task.FILL if state.initialised else Task.NOTHING
    if not state.initialised:
        return Task.TAKE if fresh and (found.was_restored or solo) else Task.NOTHING
    same = found.disk == state.disk
    # A rebuilt table (OPTIMIZE, ALTER, an upgrade of MySQL) looks like a restored one. If the
    # schema holds a point of this server's own history, catching up loses nothing either way.
    is_own_history = same and (others or is_in_log or found.index == state.applied)
    if found.was_restored and not is_own_history:
        raise StorageError(
            f"a dump was restored into the schema {name} (entry {found.index} of {found.server}),"
            f" and this server has content of its own (entry {state.applied}). To go on with the"
            " dump, move one.db and one.db.synced out of the state directory; to go on with what"
            f" the server has, drop all tables of {name}. Then start oned again"
        )
    if not same or not is_in_log:
        return Task.FILL
    # The schema may be ahead after a power cut. SQLite then reapplies the entries that it had not
    # synced.
    return Task.CATCH_UP if found.index < state.applied else Task.NOTHING
