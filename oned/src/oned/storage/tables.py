"""The tables' columns and SQL, which `make generate` writes to tables.json from ``schema``.

Building the statements at startup would keep SQLAlchemy in memory: 12 MB for SQL that runs once.
"""

import json
from pathlib import Path

_DATA = json.loads(Path(__file__).with_name("tables.json").read_bytes())

REPLICATED: dict[str, tuple[str, ...]] = {
    table: tuple(columns) for table, columns in _DATA["columns"].items()
}
"""Columns of the tables that a snapshot carries."""

LEVELS: dict[str, int] = _DATA["levels"]
"""The zone level that adds each table; those of the first level are left out."""

KEY_WIDTHS: dict[str, int] = _DATA["key_widths"]
"""The number of leading columns in each primary key that has more than one."""

CREATE: tuple[str, ...] = tuple(_DATA["sqlite"].values())
"""Statements that create each missing table and index in SQLite."""

MYSQL: tuple[str, ...] = tuple(_DATA["mysql"].values())
"""Statements that create the tables of ``REPLICATED`` in MySQL, without engine and collation."""
