"""Decides who owns a schema in MySQL, and what its owner has to do with it. No I/O.

The schema holds a copy of one server's SQLite tables. ``replica`` is its row that names its owner
and log index. ``local`` describes this server's SQLite database.
"""

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, auto

from oned.storage.mirror_schema import ForeignSchema, Replica
from oned.storage.server_state import ServerState


class Task(Enum):
    """What the schema needs when it is opened."""

    NOTHING = auto()
    CATCH_UP = auto()
    """Apply the entries that it lacks, or else fill it."""
    FILL = auto()
    """Replace all its rows with the server's."""
    TAKE = auto()
    """The server is empty, and loads the schema's content."""


@dataclass(frozen=True, slots=True)
class Server:
    """What the settings say about this server.

    Attributes:
        solo: there is no leader that could send it the content.
        creates_zone: it creates a zone if it never had a database.
        only_writes: it never loads the schema's content, and starts whatever that is.
    """

    name: str
    solo: bool = False
    creates_zone: bool = False
    only_writes: bool = False


@dataclass(frozen=True, slots=True)
class Local:
    """What the state directory says about this server.

    Attributes:
        former_disks: the disk IDs of the databases that the current one has replaced.
        others: whether other servers vote in the zone.
        fresh: this server never had a zone.
        is_in_log: its log has the schema's last applied entry.
    """

    state: ServerState
    former_disks: Collection[str] = ()
    others: bool = False
    fresh: bool = False
    is_in_log: bool = False


def decide(replica: Replica | None, server: Server, local: Local, schema: str) -> Task:
    """Return the task for the schema: nothing, catch up from the log, refill it, or load the zone
    from it.

    ``replica`` is None if the schema is empty. ``schema`` is its name, for messages.

    Raises:
        ForeignSchema: it is another server's, or the administrator must choose which content to
            keep.
    """
    state = local.state
    if replica is not None and not replica.was_restored and not is_own(replica, server, local):
        zone = " in another zone" if replica.server == server.name else ""
        raise ForeignSchema(
            f"the schema {schema} holds the tables of {replica.server}{zone}, and this is"
            f" {server.name}: each server needs a schema of its own (DB_NAME in oned.conf). If that"
            " server no longer exists, drop all tables of the schema"
        )
    if replica is None or replica.index < 0:
        return Task.FILL if state.initialised else Task.NOTHING
    if not state.initialised:
        may_load = local.fresh and not server.only_writes
        if may_load and (replica.was_restored or server.solo):
            return Task.TAKE
        if may_load and server.creates_zone:
            raise ForeignSchema(
                f"the schema {schema} holds a zone up to entry {replica.index}, and this server is"
                " to make a new one: give it an empty schema, or drop all tables there"
            )
        return Task.NOTHING
    # A rebuilt table (OPTIMIZE, ALTER, an upgrade of MySQL) looks like a restored one. If the
    # schema holds a point of this server's own history, catching up loses nothing either way.
    is_same_disk = replica.disk == state.disk
    is_own_history = is_same_disk or (local.others and is_own(replica, server, local))
    if replica.was_restored and not is_own_history:
        raise ForeignSchema(
            f"a dump was restored into the schema {schema} (entry {replica.index} of"
            f" {replica.server}), and this server has content of its own. To keep that, drop all"
            " tables of the schema. To continue with the dump, stop oned, move one.db* out of the"
            " state directory, and start it"
        )
    if not is_same_disk or not local.is_in_log:
        return Task.FILL
    # The schema may be ahead after a power cut. SQLite then reapplies the entries that it had not
    # synced.
    return Task.CATCH_UP if replica.index < state.applied else Task.NOTHING


def is_own(replica: Replica, server: Server, local: Local) -> bool:
    """Return True if the schema belongs to this server.

    It does if it was written from this server's current or a former SQLite database. It also does
    if it has this server's name, unless it is known to be of another zone.
    """
    state = local.state
    if replica.disk == state.disk or replica.disk in local.former_disks:
        return True
    # After the loss of the state directory only the name is left, which other zones may also use.
    may_be_same_zone = not state.initialised or replica.zone_uuid in ("", state.zone_uuid)
    return replica.server == server.name and may_be_same_zone
