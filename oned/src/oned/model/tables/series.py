"""Rows that are added to a VM and never changed: its former history records, and its log."""

from __future__ import annotations

from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement

_NUMBERS = 2**32
"""A key is the VM's id times this, plus the row's number: tables are compared by one column."""

READ_MAX = 5000
"""The newest rows that an answer has."""


class Series(NamedTuple):
    """A table with numbered pieces of XML for each VM."""

    table: str

    def append(self, oid: int, number: int, body: str) -> Statement:
        return rows.insert(self.table, "oid", "body")(oid * _NUMBERS + number, body)

    def read(self, reader: Reader, oid: int) -> str:
        """Those of a VM, the oldest first."""
        found = reader.rows(
            f"SELECT body FROM {self.table} WHERE oid >= ? AND oid < ?"  # noqa: S608  # a constant
            " ORDER BY oid DESC LIMIT ?",
            (oid * _NUMBERS, (oid + 1) * _NUMBERS, READ_MAX),
        )
        return "".join([str(body) for (body,) in reversed(found)])


HISTORY = Series("vm_history")
LOG = Series("vm_log")
