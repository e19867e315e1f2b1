"""When a leader that waits for its disk steps down, and how long elections wait."""

import pytest

from oned.fitness.stalls import DiskComparison, Verdict, Voter, expected_seconds, successors


def stepped_down_after(comparison, *, own, first, then, began=0.0, syncs=1):
    """Play one wait. The followers need ``first`` for its entries, and ``then`` for each test."""
    synced_at = first
    for hundredths in range(5, int(own * 100)):
        waited = hundredths / 100
        verdict = comparison.judge(
            began + waited, began=began, syncs=syncs, has_successor=waited >= synced_at
        )
        if verdict is Verdict.STEP_DOWN:
            return waited
        if verdict is Verdict.TEST:
            synced_at = waited + then
    return None


@pytest.mark.parametrize(
    ("own", "first", "then", "expected"),
    [
        pytest.param(60, 0, 0, 0.81, id="stuck alone"),
        pytest.param(60, 0.1, 0.1, 0.9, id="stuck among ordinary disks"),
        pytest.param(60, 1, 1, 5, id="stuck among slow disks"),
        pytest.param(0.7, 0, 0, None, id="a short delay"),
        pytest.param(3, 3, 3, None, id="equally slow"),
        pytest.param(3, 1, 1, None, id="slow with jitter"),
        pytest.param(3, 0, 3, None, id="the fault begins after the followers have synced"),
        pytest.param(60, 99, 99, None, id="all stuck"),
    ],
)
def test_a_leader_steps_down_only_for_much_faster_disks(own, first, then, expected):
    waited = stepped_down_after(DiskComparison(), own=own, first=first, then=then)
    assert waited == pytest.approx(expected, abs=0.06)


def test_the_end_of_a_shared_fault_deposes_nobody_and_is_forgotten_soon():
    comparison = DiskComparison()
    assert stepped_down_after(comparison, own=3, first=3, then=3) is None
    assert stepped_down_after(comparison, own=3, first=0, then=0, began=3) is None
    assert stepped_down_after(comparison, own=3, first=0, then=0, began=14) < 1


def test_a_slow_sync_is_remembered_when_a_slower_one_is_forgotten():
    comparison = DiskComparison()
    assert stepped_down_after(comparison, own=3, first=3, then=3) is None
    assert stepped_down_after(comparison, own=2, first=2, then=2, began=10) is None
    assert stepped_down_after(comparison, own=3, first=0, then=0, began=12) is None


def test_larger_work_may_take_longer():
    assert stepped_down_after(DiskComparison(), own=4, first=0, then=0, syncs=6) is None


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([], []),
        ([Voter("a", True)], []),
        ([Voter("a", True), Voter("b", True)], ["a", "b"]),
        ([Voter("a", True, hears=["b"]), Voter("b", False)], []),
        ([Voter("a", True), Voter("b", True, gets_entries=False)], []),
        ([Voter("a", True, hears=["b"]), Voter("b", False, gets_entries=False)], ["a"]),
        ([Voter(name, name < "c") for name in "abcd"], []),
        ([Voter(name, name < "d") for name in "abcd"], ["a", "b", "c"]),
    ],
)
def test_a_successor_needs_a_majority_without_the_leader(others, expected):
    assert successors(others) == expected


@pytest.mark.parametrize(
    ("own", "peers", "voters", "expected"),
    [
        (0.001, [0.002, 9], 3, 0),
        (0.001, [3], 3, 3),
        (2, [0.001, 0.001], 3, 2),
        (0.001, [0.001, 2, 3, 3], 5, 2),
        (60, [], 1, 5),
    ],
)
def test_elections_wait_for_the_fastest_majority(own, peers, voters, expected):
    assert expected_seconds(own, peers, voters=voters) == expected
