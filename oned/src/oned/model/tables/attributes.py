"""Rows of ``system_attributes``: what a zone remembers under a name."""

from __future__ import annotations

from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Table


class Attribute(NamedTuple):
    """A named text."""

    name: str
    body: str


TABLE = "system_attributes"
ROWS = Table(TABLE, Attribute, level=1)


def read(reader: Reader, name: str) -> str | None:
    """What stands under ``name``, None when nothing does."""
    found = ROWS.get(reader, name)
    return found.body if found else None


def write(name: str, body: str, *, exists: bool) -> Statement:
    """Change what stands under ``name``, or add it."""
    if exists:
        return rows.update(TABLE, "body", by="name")(body, name)
    return rows.insert(TABLE, "name", "body")(name, body)


def put(name: str, body: str) -> tuple[Statement, ...]:
    """Let ``body`` stand under ``name``, whatever stood there."""
    return delete(name), write(name, body, exists=False)


def delete(name: str) -> Statement:
    return rows.delete(TABLE, by="name")(name)
