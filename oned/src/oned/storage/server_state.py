"""A server's persistent state: identity, vote and log position, one row each in ``raft_state``.

The first zone level has no row.
"""

import zlib
from typing import Any, NamedTuple

import msgspec

from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.errors import DatabaseDamaged, NewerRelease, StorageError
from oned.raft.types import (
    NO_SERVER,
    Configuration,
    HardState,
    Index,
    Member,
    ServerId,
    Term,
)
from oned.storage.engine import Connection
from oned.storage.levels import FIRST, LATEST

_MEMBERS = msgspec.json.Decoder(tuple[Member, ...])
_LEVELLED = msgspec.json.Decoder(Configuration)


def encode_configuration(configuration: Configuration) -> str:
    """Encode a Raft configuration as JSON. At the first level, this is only the list of members."""
    if configuration.level == FIRST:
        return msgspec.json.encode(configuration.members).decode()
    return msgspec.json.encode(configuration).decode()


def decode_configuration(text: str) -> Configuration:
    """Parse a Raft configuration from JSON: an object, or a list of members. "" means no
    members.
    """
    if text.startswith("{"):
        return _LEVELLED.decode(text)
    return Configuration(_MEMBERS.decode(text)) if text else Configuration()


class ServerState(NamedTuple):
    """The rows of ``raft_state``.

    Attributes:
        disk: the disk ID, a random identity that is created with the database.
        zone_uuid: the zone that the content belongs to; empty until there is any.
        initialised: whether the tables hold a zone: after bootstrap or a snapshot.
        base_index: the log begins after this index; ``base_term`` and ``base_configuration`` are
            those in force there.
        level: the zone level (``oned.model.tables.levels``). It has no row at the first level,
            because a server that supports only that level refuses unknown rows.
        writes: the number of transactions so far. A copy with fewer is older.
        checksum: covers all fields, and shares a row with ``writes``. ``save`` needs these last
            three fields to stay last.
    """

    disk: str
    zone_uuid: str = ""
    server_id: ServerId = NO_SERVER
    initialised: bool = False
    term: Term = Term(0)
    voted_for: ServerId = NO_SERVER
    applied: Index = Index(0)
    base_index: Index = Index(0)
    base_term: Term = Term(0)
    base_configuration: Configuration = Configuration()
    level: int = FIRST
    writes: int = 0
    checksum: int = 0

    @property
    def hard_state(self) -> HardState:
        return HardState(self.term, self.voted_for)

    def with_hard_state(self, hard_state: HardState) -> ServerState:
        return self._replace(term=hard_state.term, voted_for=hard_state.voted_for)


def _to_text(value: Any) -> str:
    """Encode the value of a state field as the text of its row."""
    match value:
        case Configuration():
            return encode_configuration(value)
        case bool():
            return str(int(value))
        case _:
            return str(value)


def _from_text(name: str, text: str) -> Any:
    """Decode the text of a row into the value of the state field ``name``."""
    match name:
        case "base_configuration":
            return decode_configuration(text)
        case "initialised":
            return text == "1"
        case "disk" | "zone_uuid":
            return text
        case _:
            return int(text)


_SEAL = "seal"
"""The row that every transaction updates: the number of writes, and the checksum."""

_LEVEL = "level"
_NAMES = tuple(name for name in ServerState._fields if name not in (_LEVEL, "writes", "checksum"))
_SET = "UPDATE raft_state SET value=? WHERE name=?"


def _checksum(name: str, text: str) -> int:
    """Return the checksum of one field. They are combined by XOR, so one can be replaced."""
    return zlib.crc32(f"{name}={text}".encode())


def _rows(state: ServerState) -> dict[str, str]:
    """Return the texts of a state's rows by name, without the row that has the checksum."""
    names = (*_NAMES, _LEVEL) if state.level > FIRST else _NAMES
    return {name: _to_text(getattr(state, name)) for name in names}


def _sealed(state: ServerState, fields_checksum: int) -> str:
    """Return the text of the row ``seal``: the number of writes, and a checksum.

    That checksum covers the number, and ``fields_checksum``, the checksum of the other rows.
    """
    return f"{state.writes} {fields_checksum ^ _checksum(_SEAL, str(state.writes))}"


def load(connection: Connection, sources: Sources = SYSTEM) -> ServerState:
    """Read and verify a database's state. In a new database, store one with a random disk ID.

    Raises:
        NewerRelease: a field or the level is unknown to this server.
        StorageError: a field is missing.
        DatabaseDamaged: a row is corrupt.
    """
    rows = dict(connection.execute("SELECT name, value FROM raft_state").fetchall())
    if not rows:
        state = ServerState(disk=sources.uuid())
        state = state._replace(checksum=_checksum_of(_rows(state)))
        rows = {**_rows(state), _SEAL: _sealed(state, state.checksum)}
        connection.execute("BEGIN IMMEDIATE")
        connection.executemany(
            "INSERT INTO raft_state (name, value) VALUES (?, ?)", list(rows.items())
        )
        connection.execute("COMMIT")
        return state
    if unknown := rows.keys() - {*_NAMES, _LEVEL, _SEAL}:
        raise NewerRelease(f"table raft_state holds {', '.join(sorted(unknown))}")
    if rows.get(_LEVEL, "").isdecimal() and int(rows[_LEVEL]) > LATEST:
        raise NewerRelease(f"the zone has level {rows[_LEVEL]}, this release knows {LATEST}")
    if not rows.keys() >= {*_NAMES, _SEAL}:
        raise StorageError("table raft_state is not of this release")
    seal = rows.pop(_SEAL)
    try:
        state = ServerState(**{name: _from_text(name, text) for name, text in rows.items()})
        state = state._replace(writes=int(seal.partition(" ")[0]), checksum=_checksum_of(rows))
    except (TypeError, ValueError, msgspec.MsgspecError) as error:
        raise DatabaseDamaged(f"table raft_state is not what was written: {error}") from error
    if seal != _sealed(state, state.checksum):
        raise DatabaseDamaged("table raft_state is not what was written")
    return state


def _checksum_of(rows: dict[str, str]) -> int:
    """Return the XOR of the rows' checksums."""
    checksum = 0
    for name, text in rows.items():
        checksum ^= _checksum(name, text)
    return checksum


def save(connection: Connection, before: ServerState, after: ServerState) -> ServerState:
    """Write the fields that differ, in the caller's transaction; returns the state as saved."""
    checksum = before.checksum
    rows = []
    for name, old, new in zip(_NAMES, before, after, strict=False):
        if new is not old and new != old:
            text = _to_text(new)
            checksum ^= _checksum(name, _to_text(old)) ^ _checksum(name, text)
            rows.append((text, name))
    if after.level != before.level:
        checksum ^= _save_level(connection, before.level, after.level)
    rows.append((_sealed(after, checksum), _SEAL))
    connection.executemany(_SET, rows)
    return after._replace(checksum=checksum)


def _save_level(connection: Connection, before: int, after: int) -> int:
    """Write or remove the level's row, and return the value to XOR into the checksum."""
    connection.execute("DELETE FROM raft_state WHERE name=?", (_LEVEL,))
    if after > FIRST:
        connection.execute(
            "INSERT INTO raft_state (name, value) VALUES (?, ?)", (_LEVEL, str(after))
        )
    changes = 0
    for level in (before, after):
        if level > FIRST:
            changes ^= _checksum(_LEVEL, str(level))
    return changes
