"""Checks whose cost a caller could multiply."""

import pytest
from decisions import ALICE

from oned.model.calls.failures import Failure


def test_a_repeated_group_is_loaded_once(known):
    queries, rows = [], known.rows
    known.rows = lambda sql, *more: queries.append(sql) or rows(sql, *more)
    with pytest.raises(Failure, match="Not authorized"):
        known(ALICE, "one.user.allocate", "bob", "pw", "core", (1,) * 1000)
    assert sum("group_pool" in sql for sql in queries) == 1
