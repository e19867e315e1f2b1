"""What is kept of an object beside its own row: its quotas, and a group's VLAN rules.

OpenNebula has tables of their own for these, so that a change of limits does not write the object.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement


class Attached(NamedTuple):
    """A table with a body for each object that has one; ``column`` holds the object's id."""

    table: str
    column: str

    def read(self, reader: Reader, oid: int) -> str | None:
        found = reader.rows(*rows.select(self.table, "body", by=self.column)(oid))
        return str(found[0][0]) if found else None

    def read_all(self, reader: Reader, oids: Iterable[int]) -> dict[int, str]:
        """The bodies of those that have one."""
        numbers = ", ".join([str(int(oid)) for oid in oids])
        found = reader.rows(
            f"SELECT {self.column}, body FROM {self.table} "  # noqa: S608  # integers
            f"WHERE {self.column} IN ({numbers})"
        )
        return {int(row[0] or 0): str(row[1]) for row in found}

    def write(self, oid: int, body: str, *, exists: bool) -> Statement:
        if exists:
            return rows.update(self.table, "body", by=self.column)(body, oid)
        return rows.insert(self.table, self.column, "body")(oid, body)

    def remove(self, oid: int) -> Statement:
        return rows.delete(self.table, by=self.column)(oid)
