"""Rows that are added to a VM and never changed: its former history records, and its log."""

from typing import NamedTuple

from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

_NUMBERS = 2**32
"""A key is the VM's id times this, plus the row's number."""

READ_MAX = 5000
"""The newest rows that an answer has."""


def key(oid: int, number: int) -> int:
    """Combine a VM's ID and a row's sequence number into the row's primary key."""
    return oid * _NUMBERS + number


class Piece(NamedTuple):
    """One row of a series."""

    oid: int
    body: str


class Series:
    """A table with numbered pieces of XML for each VM."""

    def __init__(self, table: str, *, has_counter: bool = False) -> None:
        """Declare the table ``table``. With ``has_counter``, it also gets an ID counter."""
        self.table = table
        self.rows = Table(table, Piece, has_counter=has_counter, shared=False)

    def row(self, oid: int, number: int, body: str) -> Piece:
        """Build the row that stores the XML ``body`` as entry ``number`` of VM ``oid``."""
        return Piece(key(oid, number), body)

    def read(
        self, reader: Reader, oid: int, having: str = "", most: int = READ_MAX, *, first: int = 0
    ) -> str:
        """Return the concatenated XML of the rows of the VM ``oid``, oldest first.

        Only rows from the number ``first`` on that contain the text ``having`` are included, and of
        those only the newest ``most``.
        """
        rows = reader.rows(
            f"SELECT body FROM {self.table} WHERE oid >= ? AND oid < ?"  # noqa: S608  # a constant
            " AND instr(body, ?) ORDER BY oid DESC LIMIT ?",
            (key(oid, first), (oid + 1) * _NUMBERS, having, most),
        )
        return "".join([str(body) for (body,) in reversed(rows)])

    def last_number(self, reader: Reader, oid: int) -> int:
        """Return the number of an object's newest piece, or -1 if it has none."""
        rows = reader.rows(
            f"SELECT oid FROM {self.table} WHERE oid >= ? AND oid < ?"  # noqa: S608  # a constant
            " ORDER BY oid DESC LIMIT 1",
            (key(oid, 0), key(oid + 1, 0)),
        )
        return int(str(rows[0][0])) % _NUMBERS if rows else -1


HISTORY = Series("vm_history")
LOG = Series("vm_log", has_counter=True)
