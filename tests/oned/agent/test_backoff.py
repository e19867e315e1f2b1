"""The pauses between attempts."""

from itertools import islice

from oned.agent.backoff import Backoff
from oned.leader_hooks import resident

PAUSES = [0.5, 1, 2, 3, 3]


def test_pauses_double_up_to_the_limit():
    backoff = Backoff(first=0.5, most=3)
    assert list(islice(backoff, 5)) == PAUSES
    assert [backoff.after(it) for it in (0, *PAUSES[:-1])] == PAUSES
    assert [backoff.nth(it) for it in range(5)] == PAUSES


def test_they_can_grow_more_slowly():
    assert list(islice(Backoff(4, 10, factor=1.5), 4)) == [4, 6, 9, 10]


def test_any_number_of_failures_gives_the_longest_pause():
    assert Backoff(0.5, 3).nth(10**9) == 3


def test_hooks_find_it_under_its_old_name():
    assert resident.Backoff is Backoff
