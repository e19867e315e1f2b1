"""A snapshot of a closed zone has all of its rows, and no empty table that its release lacks."""

import sqlite3
from contextlib import closing

import pytest

from oned.conversion.history import TABLE_LEVELS, Level
from oned.model.tables import levels
from oned.storage import tables
from oned.storage.levels import replicated


@pytest.fixture
def database():
    with closing(sqlite3.connect(":memory:")) as connection:
        for sql in tables.CREATE:
            connection.execute(sql)
        for statement in levels.reached(int(Level.VMS)):
            connection.execute(*statement)
        yield connection


def test_a_table_above_the_level_counts_once_a_restore_has_written_to_it(database):
    assert "user_logouts" not in (before := replicated(database))
    marks = ", ".join("1" * len(tables.REPLICATED["user_logouts"]))
    database.execute(f"INSERT INTO user_logouts VALUES ({marks})")
    assert set(replicated(database)) == {*before, "user_logouts"}


def test_a_database_that_only_its_release_has_opened_lacks_the_later_tables(database):
    own = {name for name, level in TABLE_LEVELS.items() if level <= Level.VMS}
    for name in tables.REPLICATED.keys() - own:
        database.execute(f"DROP TABLE {name}")
    assert set(replicated(database)) == own
