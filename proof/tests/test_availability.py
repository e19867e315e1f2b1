"""The scopes of faults, and the rules of availability, which the simulator and chaos share."""

import random
from collections.abc import Mapping

import pytest

from proof.availability import OUTAGE_IS_REPORTED, WRITES_GO_ON, Availability, majorities
from proof.scope import Scope


@pytest.mark.parametrize(("names", "sizes"), [("abc", [1, 1, 2, 3]), ("abcde", [1, 2, 3, 5])])
def test_each_scope_hits_its_number_of_servers(names: str, sizes: list[int]) -> None:
    assert [len(set(scope.choose(names, None, random.Random(0)))) for scope in Scope] == sizes


@pytest.mark.parametrize(
    ("scope", "names", "hits"),
    [
        (Scope.ONE, "abc", {True}),
        (Scope.MINORITY, "abc", {False}),
        (Scope.MINORITY, "abcde", {True, False}),
        (Scope.MAJORITY, "abc", {True, False}),
    ],
)
def test_whether_a_scope_hits_the_leader(scope: Scope, names: str, hits: set[bool]) -> None:
    assert {"b" in scope.choose(names, "b", random.Random(seed)) for seed in range(20)} == hits


def test_all_servers_of_a_majority_must_reach_each_other() -> None:
    def through_a(*pair: str) -> bool:
        return "a" in pair

    assert list(majorities("abc", 3, through_a)) == [("a", "b"), ("a", "c")]
    assert not list(majorities("abcde", 5, through_a))


class Timeline:
    def __init__(self) -> None:
        self.now = 0.0
        self.availability = Availability(lambda: self.now)

    def broken_at(self, now: float, sync: float | None, reports: Mapping[str, bool]) -> list[str]:
        self.now = now
        return [rule for rule, _ in self.availability.judge(sync, reports)]


@pytest.mark.parametrize(("sync", "deadline"), [(0, 10), (3, 46)])
def test_a_working_majority_must_write_even_if_it_reports(sync: float, deadline: float) -> None:
    timeline = Timeline()
    assert not timeline.broken_at(100, None, {"a": True})
    assert not timeline.broken_at(100 + deadline, sync, {"a": True})
    assert timeline.broken_at(101 + deadline, sync, {"a": True}) == [WRITES_GO_ON]
    timeline.availability.note_write()
    assert not timeline.broken_at(111 + deadline, 0, {"a": True})
    assert timeline.broken_at(112 + deadline, 0, {"a": True}) == [WRITES_GO_ON]


def test_each_server_that_has_run_for_fifteen_seconds_must_report_an_outage() -> None:
    timeline = Timeline()
    assert not timeline.broken_at(0, None, {"a": False})
    assert not timeline.broken_at(15, None, {"a": False, "b": False})
    assert not timeline.broken_at(30, None, {"a": True, "b": False})
    assert timeline.broken_at(31, None, {"a": True, "b": False}) == [OUTAGE_IS_REPORTED]
