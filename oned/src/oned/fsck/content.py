"""Loads a zone's objects for the checks, and compares tables with their expected rows.

A ``Finding`` describes an inconsistency and its fixes. A *repair guard* is a precondition of a
repair, which is applied only if certain rows are still as the check saw them.

A *derived table* is one whose rows can be computed from the objects.
"""

# ruff: noqa: S608  # names of tables and columns come from the schema

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, NamedTuple

from oned.base.constants import CREDENTIAL_MIGRATIONS, FLOOR, LEVEL
from oned.fsck import objects
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import VM, Key, Object, Unreadable
from oned.model.accounts import protection, stored_secrets
from oned.model.tables import repairs
from oned.model.tables.entry import Reader, Row
from oned.model.tables.levels import FIRST
from oned.model.tables.repairs import Delete, Guard, Put, Repair, Rewrite, SetText

type Progress = Callable[[str, int, int], None]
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
        """Read the database's schema. The objects are read later, by ``load``."""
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
        """Return the rows of ``SELECT columns FROM table rest``; none if the table is missing."""
        if table not in self._columns:
            return []
        return self._reader.rows(f"SELECT {columns} FROM {table} {rest}")

    def scan(self, table: str, columns: str = "*") -> Iterator[Any]:
        """Yield the given columns of all rows of a table; nothing if the table is missing."""
        if table in self._columns:
            yield from self._reader.scan(f"SELECT {columns} FROM {table}")

    def attribute(self, name: str) -> str:
        """Return a value from the table ``system_attributes``, or "" if it is missing."""
        rows = self.select("system_attributes", "body", f"WHERE name = '{name}'")
        return rows[0][0] if rows else ""

    @cached_property
    def level(self) -> int:
        """The zone's level, which determines the formats of its stored data."""
        return int(self.attribute(LEVEL) or FIRST)

    @cached_property
    def has_rows(self) -> bool:
        """Whether the checks may expect rows in the derived tables.

        This is the case if the zone is converted, and no upgrade's migration is pending.
        """
        of_upgrades = f"WHERE name NOT LIKE '{CREDENTIAL_MIGRATIONS}%'"
        return self.level >= FLOOR and not self.select("data_migrations", "name", of_upgrades)

    @cached_property
    def live_vms(self) -> dict[int, Object]:
        """The VMs that are in neither state DONE nor INIT, by ID."""
        return {oid: vm for oid, vm in self.pools[VM].items() if vm.state.exists}

    def load(self, progress: Progress) -> Iterator[Finding]:
        """Read all objects into ``pools``, and yield findings where XML and columns disagree.

        An unreadable object is reported too, and clears ``is_complete``.
        """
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
        """Parse one object into ``pools``, and yield findings where it differs from its columns."""
        root = objects.parse(key, body)
        parsed = self.pools[key.table][key.oid] = Object(key, root)
        if (oid := parsed.number("ID")) != key.oid:
            fix = SetText(*key, "ID", str(key.oid))
            yield Finding(f"the body of {key} has ID {oid}", (fix,), (key.unchanged,))
        for column, value in columns.items():
            path = _COLUMNS[column]
            if (text := parsed.text(path) or root.findtext(path)) not in (None, str(value)):
                problem = f'{key} has {path} "{text}", but "{value}" in column {column}'
                yield Finding(problem, (Rewrite(*key),), (key.existing,))

    def compare(
        self, of: Derived, expected: Iterable[Row], stored: Iterable[Row] | None = None
    ) -> Iterator[Finding]:
        """Compare the derived table ``of`` with the ``expected`` rows.

        Yield a finding, with a fix, for each row that is extra, wrong or missing. If ``stored`` is
        given, those rows are compared instead of the whole table.
        """
        width = len(self._keys[of.table])
        missing = {row[:width]: row for row in expected}
        for row in self.scan(of.table) if stored is None else stored:
            correct = missing.pop(row[:width], None)
            if correct is None:
                text = f"{of.table} has {of.describe(*row)}, which does not exist"
                yield self._finding(of, text, Delete(of.table, row[:width]), row)
            elif correct != row:
                text = f"{of.table} has {of.describe(*row)} instead of {of.describe(*correct)}"
                yield self._finding(of, text, Put(of.table, correct), row, correct)
        for correct in missing.values():
            text = f"{of.table} lacks {of.describe(*correct)}"
            yield self._finding(of, text, Put(of.table, correct), correct)

    def _finding(self, of: Derived, text: str, fix: Put | Delete, *rows: Row) -> Finding:
        """Build a finding with ``text`` and ``fix`` for one row of the derived table ``of``.

        ``rows`` has the stored version of that row, the expected one, or both. The fix is valid
        while the row, and the rows from which it is derived, stay unchanged.
        """
        own = Rows(of.table, rows[0][: len(self._keys[of.table])])
        return Finding(
            text, (fix,), (own, *(source for row in rows for source in of.sources(*row)))
        )

    def orphans(self, table: str, column: str, pool: str, only: str = "1") -> Iterator[Finding]:
        """Yield a finding for each row whose ``column`` names an object that ``pool`` lacks.

        The fix deletes the row. ``only`` is an SQL condition that selects the rows to check.
        """
        keys = ", ".join(self._keys[table])
        where = f"WHERE {only} AND {column} NOT IN (SELECT oid FROM {pool})"
        for oid, *key in self.select(table, f"{column}, {keys}", where):
            owner = Key(pool, oid)
            text = f"{table} has a row of {owner}, which does not exist"
            yield Finding(text, (Delete(table, tuple(key)),), (owner.unchanged,))

    def repair(self, finding: Finding) -> Repair:
        """Return a finding's fixes, together with guards for the rows that they depend on."""
        return Repair(finding.fixes, tuple(map(self._guard, dict.fromkeys(finding.rests_on))))

    def _guard(self, rows: Rows) -> Guard:
        """Build a guard that requires the rows selected by ``rows`` to stay as they are now.

        If ``rows.may_change`` is set, the guard only requires that such a row exists.
        """
        if rows.may_change:
            return Guard(rows.table, rows.key, repairs.EXISTS)
        keys = self._keys[rows.table]
        where = " AND ".join(f"{column} = ?" for column in keys[: len(rows.key)])
        sql = f"SELECT * FROM {rows.table} WHERE {where} ORDER BY {', '.join(keys)}"
        current = self._reader.rows(sql, rows.key) if keys else []
        if self.attribute(protection.ON.name):
            current = stored_secrets.comparable(
                rows.table, tuple(self._columns[rows.table]), current
            )
        return Guard(rows.table, rows.key, repairs.digest(current))
