"""Which of the peers' connections are tickled, and when."""

import socket

import pytest

from oned.leader_hooks import orphans as module
from oned.leader_hooks.orphans import ANSWERING_SECONDS, PAUSES_SECONDS, Orphans
from oned.net.accepted import Ends, pack_ends

FLOATING = socket.inet_aton("192.0.2.10")
FIRST, SECOND, THIRD = (pack_ends(("192.0.2.10", 2633), ("192.0.2.99", port)) for port in (1, 2, 3))


def tickled(orphans: Orphans, start: float = 0, seconds: int = 60) -> dict[Ends, list[float]]:
    times = {}
    for step in range(seconds * 8):
        for ends in orphans.take_due({FLOATING}, start + step / 8):
            times.setdefault(ends, []).append(step / 8)
    return times


@pytest.fixture
def orphans() -> Orphans:
    known = Orphans()
    known.add("a", [FIRST, SECOND])
    return known


def test_an_orphan_is_tickled_within_a_second_and_a_limited_number_of_times(orphans):
    times = tickled(orphans)
    assert times.keys() == {FIRST, SECOND}
    assert 0 < times[FIRST][0] < 1
    assert len(times[FIRST]) == len(PAUSES_SECONDS)
    assert orphans.addresses == []


def test_tickles_wait_for_a_slow_hook_and_spare_other_addresses(orphans):
    orphans.add("a", [pack_ends(("192.0.2.1", 2633), ("192.0.2.99", 1))])
    assert not any(orphans.take_due(set(), now) for now in range(600))
    times = tickled(orphans, 600)
    assert times.keys() == {FIRST, SECOND}
    assert len(times[FIRST]) == len(PAUSES_SECONDS)


def test_only_its_own_server_closes_a_connection(orphans):
    orphans.remove("a", [FIRST, THIRD])
    orphans.remove("b", [SECOND])
    assert tickled(orphans).keys() == {SECOND}


def test_a_call_is_spared_until_its_server_stops_claiming_it(orphans):
    for now in range(30):
        orphans.spare("a", [FIRST, THIRD], now)
        assert FIRST not in orphans.take_due({FLOATING}, now + ANSWERING_SECONDS / 2)
    assert len(tickled(orphans, 30)[FIRST]) == len(PAUSES_SECONDS)


def test_a_new_term_begins_with_the_first_pause(orphans):
    tickled(orphans, seconds=10)
    orphans.begin_again()
    assert tickled(orphans, 100)[FIRST][0] == 0.5


def test_the_oldest_are_forgotten_at_the_limit_and_malformed_ones_ignored(orphans, monkeypatch):
    monkeypatch.setattr(module, "CONNECTIONS_MAX", 2)
    malformed = [Ends(b""), Ends(FIRST + b"x")]
    orphans.add("b", [THIRD, *malformed])
    orphans.spare("b", malformed, 0)
    orphans.remove("b", malformed)
    assert tickled(orphans).keys() == {SECOND, THIRD}
