"""The history of a zone's content: its bootstrap, and each rebuild since.

Two databases with equal histories are copies of one zone at different moments. The history is in
``db_versioning``, which is replicated, so every member, snapshot and backup has it, even on a
server that does not read it.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable

from oned.constants import OPENNEBULA_VERSION
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement

_REBUILT = "Founded anew by oned"
_INSERT = "INSERT INTO db_versioning (oid, version, timestamp, comment) VALUES (?, ?, ?, ?)"
_BEGINNINGS = rows.loose(
    "db_versioning",
    f"SELECT timestamp, comment FROM db_versioning WHERE oid=0 OR comment LIKE '{_REBUILT}%'"  # noqa: S608
    " ORDER BY oid",
)


def read(reader: Reader) -> str:
    """The history of the content: a name for the bootstrap and each rebuild, joined by dots."""
    return ".".join(
        f"{zlib.crc32(f'{timestamp} {comment}'.encode()):08x}"
        for timestamp, comment in reader.rows(*_BEGINNINGS())
    )


def begun(now: int, token: Callable[[int], str]) -> Statement:
    """Record the bootstrap of a new zone."""
    return Statement(
        _INSERT, (0, OPENNEBULA_VERSION, now, _unique("Database created by oned", token))
    )


def rebuilt(reader: Reader, now: int, token: Callable[[int], str]) -> Statement:
    """Record a rebuild: one server continues with this content, without the other servers."""
    ((last,),) = reader.rows("SELECT MAX(oid) FROM db_versioning")
    oid = int(last or 0) + 1
    return Statement(_INSERT, (oid, OPENNEBULA_VERSION, now, _unique(_REBUILT, token)))


def rebuilt_at(reader: Reader) -> int | None:
    """Return the time of the last rebuild in seconds since 1970, or None if there was none."""
    rebuilds = reader.rows(*_BEGINNINGS())[1:]
    return int(rebuilds[-1][0] or 0) if rebuilds else None


def began(reader: Reader) -> int:
    """Return when this history began. It is later than its ancestors, whatever the clocks said."""
    latest = -1
    for timestamp, _ in reader.rows(*_BEGINNINGS()):
        latest = max(int(timestamp or 0), latest + 1)
    return max(latest, 0)


def _unique(comment: str, token: Callable[[int], str]) -> str:
    return f"{comment}, history {token(4)}"


def was_rebuilt(history: str) -> bool:
    """Whether there may be servers with an older history of the same zone."""
    return "." in history


def is_older(history: str, than: str) -> bool:
    """Whether the history ``than`` descends from ``history`` by one or more rebuilds."""
    return than.startswith(f"{history}.")
