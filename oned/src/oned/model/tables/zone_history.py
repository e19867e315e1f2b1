"""The history of a zone's content: its bootstrap, and each rebuild or revert since.

Each rebuild or revert has a short hash as its name.

Two databases with equal histories are copies of one zone at different moments. The history is in
``db_versioning``, which is replicated, so every member, snapshot and backup has it, even on a
server that does not read it.
"""

import zlib
from collections.abc import Callable

from oned.base.constants import OPENNEBULA_VERSION
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement

_REBUILT = "Founded anew by oned"
_REVERTED = f"{_REBUILT} after a revert"
_INSERT = rows.insert("db_versioning", "oid", "version", "timestamp", "comment")
_LAST = rows.loose("db_versioning", "SELECT MAX(oid) FROM db_versioning")
_BEGINNINGS = rows.loose(
    "db_versioning",
    f"SELECT timestamp, comment FROM db_versioning WHERE oid=0 OR comment LIKE '{_REBUILT}%'"  # noqa: S608
    " ORDER BY oid",
)


def read(reader: Reader) -> str:
    """Return the history: the names of the bootstrap and all later events, joined by dots."""
    return ".".join(name for name, _ in _names(reader))


def of_log(reader: Reader) -> str:
    """Return the history without its reverts, which is what peers compare.

    A revert is an entry of the log, so a member that lacks it merely lags.
    """
    return ".".join(name for name, is_revert in _names(reader) if not is_revert)


def last_revert(reader: Reader) -> str:
    """Return the name of the last revert in the history; empty if there was none."""
    return next((name for name, is_revert in reversed(_names(reader)) if is_revert), "")


def _names(reader: Reader) -> list[tuple[str, bool]]:
    """Return (name, whether it is a revert) for each event of the history, oldest first."""
    return [
        (f"{zlib.crc32(f'{timestamp} {comment}'.encode()):08x}", str(comment).startswith(_REVERTED))
        for timestamp, comment in reader.rows(*_BEGINNINGS())
    ]


def begun(now: int, token: Callable[[int], str]) -> Statement:
    """Return the INSERT that records a new zone's bootstrap. ``token`` makes random digits."""
    return _INSERT(0, OPENNEBULA_VERSION, now, _unique("Database created by oned", token))


def rebuilt(reader: Reader, now: int, token: Callable[[int], str]) -> Statement:
    """Return the INSERT that records a rebuild. ``token`` makes random digits."""
    return _appended(reader, now, _unique(_REBUILT, token))


def reverted(reader: Reader, now: int, unique: str) -> Statement:
    """Return the INSERT that records a revert. ``unique`` distinguishes it from all others."""
    return _appended(reader, now, f"{_REVERTED}, history {unique}")


def copied(reader: Reader) -> tuple[Statement, ...]:
    """Return the statements that give another database the history of this one."""
    events = reader.rows("SELECT oid, version, timestamp, comment FROM db_versioning")
    return (Statement("DELETE FROM db_versioning", ()), *(_INSERT(*event) for event in events))


def _appended(reader: Reader, now: int, comment: str) -> Statement:
    """Return the INSERT of the next row of ``db_versioning``, with this time and comment."""
    ((last,),) = reader.rows(*_LAST())
    return _INSERT(int(last or 0) + 1, OPENNEBULA_VERSION, now, comment)


def rebuilt_at(reader: Reader) -> int | None:
    """Return the Unix time of the last rebuild or revert, or None if there was none."""
    rebuilds = reader.rows(*_BEGINNINGS())[1:]
    return int(rebuilds[-1][0] or 0) if rebuilds else None


def began(reader: Reader) -> int:
    """Return the Unix time of the history's last event.

    If the clocks were wrong, it is adjusted to be later than all earlier events.
    """
    latest = -1
    for timestamp, _ in reader.rows(*_BEGINNINGS()):
        latest = max(int(timestamp or 0), latest + 1)
    return max(latest, 0)


def _unique(comment: str, token: Callable[[int], str]) -> str:
    """Append random digits to a comment, so that the event gets a unique name."""
    return f"{comment}, history {token(4)}"


def was_rebuilt(history: str) -> bool:
    """Return True if ``history`` has a rebuild or revert after the bootstrap."""
    return "." in history


def is_older(history: str, than: str) -> bool:
    """Return True if ``than`` continues ``history`` with at least one more event."""
    return than.startswith(f"{history}.")
