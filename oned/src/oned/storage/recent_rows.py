"""Keeps the rows of recently used objects in memory, in step with the applied entries.

Each SELECT is a transaction of its own, with system calls for its lock, and after each write SQLite
reads its pages again. Most calls load objects that the calls before them have used.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from oned.model.tables.entry import Row, Statement, Value
from oned.model.tables.row_changes import subject
from oned.model.tables.table import OF_OBJECTS, Layout

BODY_MAX = 16 * 1024
"""Characters of the largest body that is kept."""

ROWS_MAX = 256
"""Rows that are kept of each table. A new one replaces the one that was stored first."""


class RecentRows(defaultdict[str, dict[Value, Row]]):
    """Rows by table and ID. Start a new one when the tables change other than by an entry."""

    def __init__(self) -> None:
        super().__init__(dict)

    def keep(self, layout: Layout, row: Row) -> None:
        """Keep a row as it is stored now, unless it is large."""
        if isinstance(body := row[layout.body_at], str) and len(body) <= BODY_MAX:
            kept = self[layout.name]
            if len(kept) >= ROWS_MAX:
                del kept[next(iter(kept))]
            kept[row[0]] = row

    def follow(self, statements: Iterable[Statement]) -> None:
        """Update or drop the rows that these committed statements have written."""
        for sql, values in statements:
            written = subject(sql)
            if written is None or not (kept := self.get(written.table)):
                continue
            layout = OF_OBJECTS.get(sql)
            if layout is None or type(oid := values[written.parameter]) is not int:
                kept.clear()  # It may have written any row.
            elif (row := kept.pop(oid, None)) and sql == layout.update_body:
                at = layout.body_at
                self.keep(layout, (*row[:at], values[0], *row[at + 1 :]))
