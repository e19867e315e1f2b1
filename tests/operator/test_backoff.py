"""The pause between attempts."""

from onezone_operator.backoff import Backoff


def test_the_pause_doubles_up_to_its_limit():
    pauses = [Backoff(0.5, 3).seconds(attempts) for attempts in (1, 2, 3, 4, 10**6)]
    assert pauses == [0.5, 1, 2, 3, 3]


def test_jitter_only_shortens_the_pause():
    pauses = {Backoff(1, 4, jitter=0.25).seconds(9) for _ in range(100)}
    assert len(pauses) > 1
    assert 3 <= min(pauses) <= max(pauses) <= 4
