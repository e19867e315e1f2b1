"""The released way to build an audit record, which knows only the owners of objects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from oned.model.access.callers import Caller
from oned.model.audit import describing
from oned.model.audit.records import NOBODY, Record
from oned.model.calls.registry import Method
from oned.model.pools.objects import Kind
from oned.model.tables.entry import Row, Statement
from oned.model.tables.table import Layout

Owner = Callable[[Kind, int], int]
"""Returns the owner of an object before the call, or ``NOBODY``."""


def describe(
    caller: Caller,
    method: Method,
    arguments: Sequence[Any],
    statements: Sequence[Statement] = (),
    *,
    now: int,
    owner: Owner,
    error: str = "",
) -> Record:
    """Build the audit record of a call, with ID 0, and without names or differences."""
    kinds = {kind.rows: kind for kind in describing.types().values() if kind}

    def stored(table: Layout, key: Any) -> Row:
        """Return a row that has only the object's ID and owner."""
        return key[0], "", "", owner(kinds[table], key[0]) if table in kinds else NOBODY, NOBODY

    return describing.build_record(
        caller,
        method,
        arguments,
        statements,
        now=now,
        stored=stored,
        has_changes=False,
        error=error,
    )
