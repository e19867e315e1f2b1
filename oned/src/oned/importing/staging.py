"""A temporary SQLite copy of the rows to import, in the same form for every kind of source.

Names from the source never become SQL: only the tables and columns of ``TABLES`` exist here.
"""

# ruff: noqa: S608  # the names are those of TABLES

import hashlib
import sqlite3
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from oned.base.errors import OnedError

BODY_BYTES_MAX = 16 << 20
"""MySQL's limit for the column."""

_TEXTS = frozenset({"body", "name", "tablename", "version"})
_INTEGERS = range(-(2**63), 2**63)


class SourceError(OnedError):
    """The source cannot be read, or is not a complete OpenNebula database."""


class Shape(NamedTuple):
    """The columns of a table that an import needs. The first ``key`` of them identify a row."""

    columns: tuple[str, ...] = ("oid", "body")
    key: int = 1
    is_optional: bool = False


_POOLS = """
    backupjob cluster datastore document group hook host image marketplace marketplaceapp network
    schedaction secgroup template user vdc vm vmgroup vn_template vrouter zone
"""
TABLES = {
    **{f"{name}_pool": Shape() for name in _POOLS.split()},
    "acl": Shape(("oid", "userset", "resource", "rights", "zone")),
    "db_versioning": Shape(("oid", "version")),
    "group_quotas": Shape(("group_oid", "body")),
    "group_vlans": Shape(("group_oid", "body"), is_optional=True),
    "history": Shape(("vid", "seq", "body"), key=2),
    "hook_log": Shape(("hkid", "exeid", "body"), key=2),
    "local_db_versioning": Shape(("oid", "version", "is_slave")),
    "plan_pool": Shape(("cid", "body"), is_optional=True),
    "pool_control": Shape(("tablename", "last_oid")),
    "system_attributes": Shape(("name", "body")),
    "user_quotas": Shape(("user_oid", "body")),
    "vm_import": Shape(("vmid",), is_optional=True),
    "vm_showback": Shape(("vmid", "year", "month", "body"), key=3),
}

DISPOSABLE = frozenset(
    {
        *("cluster_datastore_relation", "cluster_network_relation"),
        *("cluster_vnc_bitmap", "network_vlan_bitmap"),
        *("host_monitoring", "vm_monitoring", "logdb"),
    }
)
"""OpenNebula's other tables: samples, its Raft log, and derived data."""


class Staging:
    """The rows of one database.

    Attributes:
        present: the tables of ``TABLES`` that the source has.
        others: its tables that OpenNebula does not have.
    """

    def __init__(self, path: Path) -> None:
        """Create the database at ``path``, with an empty table for each of ``TABLES``."""
        self.present: set[str] = set()
        self.others: set[str] = set()
        self._inserts = {}
        self._connection = sqlite3.connect(path)
        self._connection.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
        for name, (columns, key, _) in TABLES.items():
            self._connection.execute(
                f"CREATE TABLE {name} ({', '.join(columns)}, UNIQUE ({', '.join(columns[:key])}))"
            )
            self._inserts[name] = f"INSERT INTO {name} VALUES ({', '.join('?' * len(columns))})"

    def close(self) -> None:
        self._connection.close()

    def declare(self, table: str, columns: Sequence[str]) -> bool:
        """Record that the source has ``table``, and return True if its rows should be copied.

        That is so if ``TABLES`` lists it, and ``columns`` include the required ones. It is then
        added to ``self.present``. Otherwise it is added to ``self.others``, unless it is known to
        be disposable.
        """
        if table in TABLES and set(TABLES[table].columns) <= set(columns):
            self.present.add(table)
            return True
        if table not in DISPOSABLE and not table.startswith("sqlite_"):
            self.others.add(table)
        return False

    def add(self, table: str, values: Sequence[object]) -> None:
        """Insert a row whose ``values`` follow ``TABLES[table].columns``.

        Numbers may be given as text.

        Raises:
            SourceError: a value has the wrong type, or another row has the same key.
        """
        shape = TABLES[table]
        row = [_checked(table, *cell) for cell in zip(shape.columns, values, strict=True)]
        try:
            self._connection.execute(self._inserts[table], row)
        except sqlite3.IntegrityError:
            key = ", ".join(str(value)[:64] for value in row[: shape.key])
            raise SourceError(f"table {table} has two rows with the key {key}") from None

    def rows(self, table: str, *prefix: int | str) -> Iterator[Any]:
        """Yield the rows whose key begins with ``prefix``, in key order."""
        columns, key, _ = TABLES[table]
        where = " AND ".join(f"{column} = ?" for column in columns[: len(prefix)]) or "1"
        order = ", ".join(columns[:key])
        return self._connection.execute(
            f"SELECT * FROM {table} WHERE {where} ORDER BY {order}", prefix
        )

    def keys(self, table: str) -> set[int]:
        """Return the values in a table's first column."""
        rows = self._connection.execute(f"SELECT {TABLES[table].columns[0]} FROM {table}")
        return {key for (key,) in rows}

    def digest(self) -> bytes:
        """Hash all rows. The result does not depend on the kind of source."""
        digest = hashlib.sha256()
        for table in sorted(TABLES):
            for row in self.rows(table):
                digest.update("\0".join([table, *map(str, row), ""]).encode())
        return digest.digest()


def _checked(table: str, column: str, value: object) -> int | str:
    """Return a value as its column's type, text or a 64-bit integer, or raise ``SourceError``."""
    if column in _TEXTS:
        if isinstance(value, str) and len(value) <= BODY_BYTES_MAX:
            return value
        raise SourceError(f"table {table} has a {column} that is no text of up to 16 MiB")
    if value is None and column == "is_slave":
        return 0
    try:
        number = int(value) if isinstance(value, int | str) else None
    except ValueError:
        number = None
    if number is not None and column == "last_oid" and number == 2**64 - 1:
        return -1  # The column is unsigned.
    if number is None or number not in _INTEGERS:
        raise SourceError(f"table {table} has a {column} that is no whole number")
    return number
