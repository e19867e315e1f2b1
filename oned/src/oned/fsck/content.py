"""The content of a zone as the checks see it, and the comparison of derived tables."""

# ruff: noqa: S608  # names of tables and columns come from the schema

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, NamedTuple, TypeAlias

from oned.constants import LEVEL
from oned.fsck import objects
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import VM, Key, Object, Unreadable
from oned.model.tables import repairs
from oned.model.tables.entry import Reader, Row
from oned.model.tables.levels import FIRST, Level
from oned.model.tables.repairs import Delete, Guard, Put, Repair, Rewrite, SetText

Progress: TypeAlias = Callable[[str, int, int], None]
"""Gets the name of a stage, the work done and the total."""

_COLUMNS = {
    "name": "NAME",
    "uid": "UID",
    "gid": "GID",
    "state": "STATE",
    "lcm_state": "LCM_STATE",
    "type": "TYPE",
    **{f"{who}_u": f"PERMISSIONS/{who.upper()}_U" for who in ("owner", "group", "other")},
}
"""The columns of a pool that repeat an element of the body."""


class Derived(NamedTuple):
    """A table whose rows follow from objects.

    Attributes:
        describe: says what a row stands for, such as "VM 3 in security group 0".
        sources: the rows that decide whether it should exist.
    """

    table: str
    describe: Callable[..., str]
    sources: Callable[..., Iterable[Rows]]


class Content:
    """All objects of a zone, and access to its other tables.

    Attributes:
        pools: the objects by table and ID.
        is_complete: every body could be read.
    """

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._columns: dict[str, list[str]] = defaultdict(list)
        self._keys: dict[str, list[str]] = defaultdict(list)
        for table, column, is_key in reader.rows(
            "SELECT t.name, c.name, c.pk FROM sqlite_master t, pragma_table_info(t.name) c"
            " WHERE t.type = 'table' ORDER BY t.name, c.cid"
        ):
            self._columns[str(table)].append(str(column))
            self._keys[str(table)] += [str(column)] if is_key else []
        self.pools: dict[str, dict[int, Object]] = defaultdict(dict)
        self.is_complete = True

    def select(self, table: str, columns: str = "*", rest: str = "") -> list[Any]:
        """Read a table. One that the database lacks is empty."""
        if table not in self._columns:
            return []
        return self._reader.rows(f"SELECT {columns} FROM {table} {rest}")

    def scan(self, table: str, columns: str = "*") -> Iterator[Any]:
        if table in self._columns:
            yield from self._reader.scan(f"SELECT {columns} FROM {table}")

    def attribute(self, name: str) -> str:
        found = self.select("system_attributes", "body", f"WHERE name = '{name}'")
        return found[0][0] if found else ""

    @cached_property
    def level(self) -> int:
        return int(self.attribute(LEVEL) or FIRST)

    @cached_property
    def has_rows(self) -> bool:
        """Whether all data has the format of level 4, which adds most derived tables."""
        return self.level >= Level.OPERATIONS and not self.select("data_migrations")

    @cached_property
    def live_vms(self) -> dict[int, Object]:
        return {oid: vm for oid, vm in self.pools[VM].items() if vm.state.exists}

    def load(self, progress: Progress) -> Iterator[Finding]:
        """Read all objects, and compare each with the columns of its row."""
        tables = [name for name, columns in self._columns.items() if "owner_u" in columns]
        total = sum(self.select(name, "count(*)")[0][0] for name in tables)
        done = 0
        for table in tables:
            self.pools[table] = {}
            columns = [name for name in _COLUMNS if name in self._columns[table]]
            for oid, body, *values in self.scan(table, ", ".join(("oid", "body", *columns))):
                try:
                    yield from self._add(
                        Key(table, oid), body, dict(zip(columns, values, strict=True))
                    )
                except Unreadable as error:
                    self.is_complete = False
                    yield Finding(str(error))
                progress("objects", done := done + 1, total)

    def _add(self, key: Key, body: str, columns: Mapping[str, object]) -> Iterator[Finding]:
        root = objects.parse(key, body)
        found = self.pools[key.table][key.oid] = Object(key, root)
        if (oid := found.number("ID")) != key.oid:
            fix = SetText(*key, "ID", str(key.oid))
            yield Finding(f"the body of {key} has ID {oid}", (fix,), (key.unchanged,))
        for column, value in columns.items():
            path = _COLUMNS[column]
            if (text := found.text(path) or root.findtext(path)) not in (None, str(value)):
                problem = f'{key} has {path} "{text}", but "{value}" in column {column}'
                yield Finding(problem, (Rewrite(*key),), (key.existing,))

    def compare(
        self, of: Derived, expected: Iterable[Row], stored: Iterable[Row] | None = None
    ) -> Iterator[Finding]:
        """Report the rows of a table, or of the part ``stored``, that differ from ``expected``."""
        width = len(self._keys[of.table])
        missing = {row[:width]: row for row in expected}
        for row in self.scan(of.table) if stored is None else stored:
            right = missing.pop(row[:width], None)
            if right is None:
                text = f"{of.table} has {of.describe(*row)}, which does not exist"
                yield self._finding(of, text, Delete(of.table, row[:width]), row)
            elif right != row:
                text = f"{of.table} has {of.describe(*row)} instead of {of.describe(*right)}"
                yield self._finding(of, text, Put(of.table, right), row, right)
        for right in missing.values():
            text = f"{of.table} lacks {of.describe(*right)}"
            yield self._finding(of, text, Put(of.table, right), right)

    def _finding(self, of: Derived, text: str, fix: Put | Delete, *rows: Row) -> Finding:
        own = Rows(of.table, rows[0][: len(self._keys[of.table])])
        return Finding(text, (fix,), (own, *(it for row in rows for it in of.sources(*row))))

    def orphans(self, table: str, column: str, pool: str, only: str = "1") -> Iterator[Finding]:
        """Report the rows whose ``column`` names an object that does not exist."""
        keys = ", ".join(self._keys[table])
        where = f"WHERE {only} AND {column} NOT IN (SELECT oid FROM {pool})"
        for oid, *key in self.select(table, f"{column}, {keys}", where):
            owner = Key(pool, oid)
            text = f"{table} has a row of {owner}, which does not exist"
            yield Finding(text, (Delete(table, tuple(key)),), (owner.unchanged,))

    def repair(self, finding: Finding) -> Repair:
        """Build a finding's repair, with the digests of the rows that it rests on."""
        return Repair(finding.fixes, tuple(map(self._guard, dict.fromkeys(finding.rests_on))))

    def _guard(self, rows: Rows) -> Guard:
        if rows.may_change:
            return Guard(rows.table, rows.key, repairs.EXISTS)
        keys = self._keys[rows.table]
        where = " AND ".join(f"{column} = ?" for column in keys[: len(rows.key)])
        sql = f"SELECT * FROM {rows.table} WHERE {where} ORDER BY {', '.join(keys)}"
        found = self._reader.rows(sql, rows.key) if keys else []
        return Guard(rows.table, rows.key, repairs.digest(found))
