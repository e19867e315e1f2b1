"""Builds a new zone as if an earlier release had created it, for tests of its conversion.

For all that a release really stored, see tests/releases.
"""

from typing import Any

from oned.base.constants import LEVEL
from oned.conversion.history import TABLE_LEVELS, Level
from oned.model.access import rules
from oned.model.tables import attributes, counters, levels
from oned.model.tables.entry import Change, Statement
from oned.model.tables.row_changes import subject
from oned.resources.accounts.acls import FIRST_RULES
from oned.storage.bootstrap import bootstrap_change


def at_level(level: int, **options: Any) -> Change:
    """Return a zone's first change without what the levels above ``level`` have added to it.

    ``options`` are those of ``bootstrap_change``.
    """
    bootstrap = bootstrap_change(level=max(level, levels.FLOOR), **options)
    if level >= levels.FLOOR:
        return bootstrap
    kept = [statement for statement in bootstrap.statements if _level_of(statement) <= level]
    return Change((*kept, *levels.reached(level)))


def _level_of(statement: Statement) -> int:
    """Return the level that has added one statement of a new zone."""
    row = subject(statement.sql)
    assert row is not None
    key = statement.parameters[row.parameter]
    if (row.table, key) == (attributes.TABLE, LEVEL):
        return levels.FLOOR
    is_later_rule = row.table == rules.TABLE and key not in [rule.oid for rule in FIRST_RULES]
    is_update = statement.sql.startswith("UPDATE")  # of the rules' counter, and the default cluster
    if is_later_rule or is_update:
        return Level.VMS
    if row.table == counters.ROWS.name:
        return TABLE_LEVELS.get(str(key), levels.FIRST)
    return TABLE_LEVELS.get(row.table, levels.FLOOR)
