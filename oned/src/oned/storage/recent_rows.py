"""A write-through cache of the rows that were recently read by their primary key.

Each SELECT is a transaction of its own, with system calls for its lock, and after each write SQLite
reads its pages again. Most decisions read the rows that the entries just before them have written.
"""

import threading
from collections.abc import Iterable

from oned.model.tables.entry import Row, Statement, Value
from oned.model.tables.row_changes import subject
from oned.model.tables.table import BY_KEY, Layout
from oned.storage.engine import Connection

BODY_MAX = 16 * 1024
"""The most characters that are cached for one key."""

ROWS_MAX = 256
"""The most keys that are cached for one table. A new one evicts the least recently stored."""

_ROWS_PER_KEY_MAX = 4
_UNLIMITED = ((), (-1,))
"""The parameters after the key in a SELECT that returns all rows with that key."""


class _CachedTable:
    """The cached rows of one table.

    They are in a plain dict: ``cachetools`` would take a VM's start beyond its budget of cost.

    Attributes:
        rows: by the value of the first key column. An empty tuple means that there is no such row.
        types: the Python type of each column. SQLite may convert a value of another type, so the
            cache cannot predict how such a value is stored or compared.
    """

    def __init__(self, connection: Connection, layout: Layout) -> None:
        columns = connection.execute(f"PRAGMA table_info({layout.name})")
        types = {name: int if "INT" in declared else str for _, name, declared, *_ in columns}
        self.types = [types.get(name) for name in layout.columns]
        self.rows: dict[Value, tuple[Row, ...]] = {}

    def keep(self, key: Value, rows: tuple[Row, ...]) -> None:
        """Cache ``rows`` under ``key``, unless they are too many or too large.

        A full cache first evicts its oldest key.
        """
        if len(rows) > _ROWS_PER_KEY_MAX:
            return
        size = 0
        for row in rows or [(key,)]:
            for value in row:
                if type(value) is str:
                    size += len(value)
        if size <= BODY_MAX:
            if len(self.rows) >= ROWS_MAX:
                del self.rows[next(iter(self.rows))]
            self.rows[key] = rows


class RecentRows(dict[str, _CachedTable]):
    """The cache of each table, by name. Clear or replace it when a transaction is rolled back, and
    when the tables change other than by a log entry.

    Attributes:
        thread: the ID of the thread that applies entries. Other threads bypass the cache, because
            it is ahead of the file during a transaction.
    """

    def __init__(self) -> None:
        super().__init__()
        self.thread = threading.main_thread().ident

    def select(self, connection: Connection, sql: str, parameters: Row) -> list[Row]:
        """Return the rows of any SELECT. One by primary key uses and fills the cache."""
        layout = BY_KEY.get(sql)
        if layout is None or threading.get_ident() != self.thread:
            return connection.execute(sql, parameters).fetchall()
        if (table := self.get(layout.name)) is None:
            table = self[layout.name] = _CachedTable(connection, layout)
        key = parameters[0]
        is_cacheable = type(key) is table.types[0] and parameters[1:] in _UNLIMITED
        if is_cacheable and (cached := table.rows.get(key)) is not None:
            return list(cached)
        rows = connection.execute(sql, parameters).fetchall()
        if is_cacheable:
            table.keep(key, tuple(rows))
        return rows

    def follow(self, statements: Iterable[Statement]) -> None:
        """Update or drop the cached rows that these executed statements have written."""
        for statement in statements:
            written = subject(statement.sql)
            if written is None or (table := self.get(written.table)) is None:
                continue
            layout = BY_KEY.get(statement.sql)
            key = statement.parameters[written.parameter] if layout else None
            if layout is None or type(key) is not table.types[0]:
                table.rows.clear()  # It may have written any row.
            elif (before := table.rows.pop(key, None)) is not None and len(layout.key) == 1:
                after = layout.row_after(statement, before[0] if before else None)
                if after is None:
                    table.keep(key, ())
                elif list(map(type, after)) == table.types:
                    table.keep(key, (after,))
