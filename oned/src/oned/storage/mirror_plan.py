"""Decides which side counts when a server opens its schema in MySQL. No I/O."""

from __future__ import annotations

from enum import Enum, auto

from oned.errors import StorageError
from oned.storage.mirror_schema import Replica
from oned.storage.server_state import ServerState


class Task(Enum):
    """What the schema needs when it is opened."""

    NOTHING = auto()
    CATCH_UP = auto()
    """Apply what the log has beyond it, or fill it."""
    FILL = auto()
    TAKE = auto()
    """The server has no content: the schema's becomes its own."""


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
    """What is to be done with a schema that holds ``found``.

    Args:
        found: what it holds; None: nothing.
        state: of this server's own database.
        server: this server's name.
        name: the schema's, for messages.
        others: whether other servers vote in the zone.
        fresh: this server never had a database.
        solo: it belongs to no zone whose leader could send it the content.
        is_in_log: this server's log has the entry that was applied last in the schema.

    Raises:
        StorageError: it is another server's, or somebody must say which content counts.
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
    # It may be ahead after a power cut: what was applied here, and not synced, is applied again.
    return Task.CATCH_UP if found.index < state.applied else Task.NOTHING
