"""Commands poll at once, pause between attempts, and try once more at the deadline."""

import pytest

from oned.cli.polling import attempts, poll


@pytest.fixture(autouse=True)
def pauses(monkeypatch):
    slept = []
    monkeypatch.setattr("time.sleep", slept.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(slept))
    return slept


@pytest.mark.parametrize(("seconds", "numbers"), [(0, [1]), (4, [1, 2, 3]), (5, [1, 2, 3, 4])])
def test_attempts_end_with_the_first_at_or_after_the_deadline(pauses, seconds, numbers):
    assert list(attempts(seconds, pause=2)) == numbers
    assert pauses == [2] * (len(numbers) - 1)


def test_a_poll_returns_the_first_wanted_result_or_else_the_last(pauses):
    assert poll(iter(["", "", "up", "down"]).__next__, 10, 1) == "up"
    assert pauses == [1, 1]
    assert poll(iter(range(99)).__next__, 3, 1, until=lambda number: number < 0) == 3
