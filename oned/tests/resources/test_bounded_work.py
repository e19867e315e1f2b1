"""Checks whose cost a caller could multiply."""

import pytest
from decisions import ALICE
from hypothesis import given
from hypothesis import strategies as st

from oned.model.calls.failures import Failure
from oned.resources.networks.overlaps import _overlapping
from oned.resources.networks.ranges import Range

ADDRESS = st.integers(0, 30)
RANGES = st.lists(
    st.builds(Range, id=st.just(0), mac=ADDRESS, ip=st.none() | ADDRESS, size=st.integers(1, 5)),
    max_size=3,
)


@given(RANGES, RANGES)
def test_the_search_for_overlaps_agrees_with_comparing_every_pair(parts, taken):
    def addresses(*ranges):
        return {it for each in ranges for at in range(each.size) for it in each.address(at).items()}

    expected = [part for part in parts if addresses(part) & addresses(*taken)]
    assert _overlapping(parts, taken) in (expected or [None])


def test_a_repeated_group_is_loaded_once(known):
    queries, rows = [], known.rows
    known.rows = lambda sql, *more: queries.append(sql) or rows(sql, *more)
    with pytest.raises(Failure, match="Not authorized"):
        known(ALICE, "one.user.allocate", "bob", "pw", "core", (1,) * 1000)
    assert sum("group_pool" in sql for sql in queries) == 1
