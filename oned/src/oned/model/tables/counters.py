"""ID counters: ``pool_control`` has the last ID allocated for each table. None is reused."""

from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Layout

ZONE_SERVER = "zone_server"
"""Counter of the server ids of this zone; it has no table of its own."""

OID_MAX = 0x7FFF_FFFF

ROWS = Layout("pool_control", ("tablename", "last_oid"), key=1, lookups=(), shared=True)

_RAISE = rows.loose(
    "pool_control", "UPDATE pool_control SET last_oid = ? WHERE tablename = ? AND last_oid < ?"
)


def last_oid(reader: Reader, table: str) -> int:
    """Return the last ID allocated; -1 if there is none yet."""
    stored = reader.rows(*rows.select("pool_control", "last_oid", by="tablename")(table))
    return int(stored[0][0] or 0) if stored else -1


def raise_to(table: str, oid: int) -> Statement:
    """Return the UPDATE that raises a table's counter to ``oid``.

    It never lowers the counter, because changes may be applied out of the order of their IDs.
    """
    return _RAISE(oid, table, oid)


def raised(statement: Statement) -> tuple[str, int] | None:
    """Return (table, ID) if the statement raises a counter, as built by ``raise_to``; else None."""
    if statement.sql != _RAISE.sql:
        return None
    return str(statement.parameters[1]), int(statement.parameters[0] or 0)


def start(table: str, oid: int) -> Statement:
    """Return the INSERT that creates a table's counter, with ``oid`` as the last allocated ID."""
    return rows.insert("pool_control", "tablename", "last_oid")(table, oid)
