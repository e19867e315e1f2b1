"""Rows of ``system_attributes``: named values of the zone."""

from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Table


class Attribute(NamedTuple):
    """A named text."""

    name: str
    body: str


TABLE = "system_attributes"
ROWS = Table(TABLE, Attribute, shared=True)


def read(reader: Reader, name: str) -> str | None:
    """Return the value called ``name``; None if there is none."""
    row = ROWS.get(reader, name)
    return row.body if row else None


def write(name: str, body: str, *, exists: bool) -> Statement:
    """Return the statement that sets a value: an UPDATE if its row ``exists``, else an INSERT."""
    if exists:
        return rows.update(TABLE, "body", by="name")(body, name)
    return rows.insert(TABLE, "name", "body")(name, body)


def put(name: str, body: str) -> tuple[Statement, ...]:
    """Return a DELETE and an INSERT, which set a value whether or not its row exists."""
    return delete(name), write(name, body, exists=False)


def delete(name: str) -> Statement:
    """Return the statement that deletes the value called ``name``."""
    return rows.delete(TABLE, by="name")(name)
