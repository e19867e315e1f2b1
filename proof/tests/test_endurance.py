"""The endurance run's verdict fails for a lost write, a leak and a growing cost, and only then."""

import pytest

from proof.endurance import ledger, trends
from proof.endurance.ledger import Restore
from proof.endurance.trends import Cost, Process, Sample
from proof.linearizability import Operation, Outcome

OUTCOMES = {"?": Outcome.UNKNOWN, "!": Outcome.FAILED}
THERE = "refused, deleted or undone, but there"


def parse(script: str, kind: str = "image") -> tuple[list[Operation], Restore | None]:
    """Build a history with one step a second. ``add?`` has no answer, and ``add!`` is refused."""
    calls, times = [], []
    for second, step in enumerate(script.split("; ")):
        verb, *facts = step.split()
        if verb in ("BACKUP", "DONE", "RESTORE"):
            times.append(second)
            continue
        outcome = OUTCOMES.get(verb[-1], Outcome.OK)
        action = verb.rstrip("?!")
        calls.append(
            Operation(0, kind, action, "".join(facts), facts, second, second + 0.5, outcome)
        )
    return calls, Restore(*times) if times else None


@pytest.mark.parametrize(
    "script",
    [
        "add a; add a/x; list a a/x; delete a; list",
        "add? a; list; list a",
        "add! a; list",
        "add a; delete? a; list a; add a/x; list",
        "add a; BACKUP; DONE; add b; add a/x; delete a; list b; RESTORE; list a",
        "add a; BACKUP; add b; delete a; list b; DONE; RESTORE; list a",
        "add a; BACKUP; add b; delete a; list b; DONE; RESTORE; list b",
    ],
)
def test_a_possible_history_passes(script: str) -> None:
    assert ledger.judge(*parse(script)) == []


@pytest.mark.parametrize(
    ("script", "violation"),
    [
        ("add a; list; list", "lost: a"),
        ("add a; add a/x; list a", "lost: a/x"),
        ("add? a; list a; list", "lost: a"),
        ("add a; delete! a; list", "lost: a"),
        ("add a; add a/x; delete? a; list a", "lost: a/x"),
        ("add? a; list a a; list a a", "doubled: a"),
        ("add! a; list a", f"{THERE}: a"),
        ("add a; delete a; list a", f"{THERE}: a"),
        ("add a; delete? a; list; list a", f"{THERE}: a"),
        ("add a; list; BACKUP; DONE; RESTORE; list", "lost: a"),
        ("add a; BACKUP; DONE; RESTORE; list", "lost: a"),
        ("add a; BACKUP; DONE; delete a; RESTORE; list", "lost: a"),
        ("BACKUP; DONE; add a; list; RESTORE; list", "lost: a"),
        ("BACKUP; DONE; RESTORE; add a; list", "lost: a"),
        ("BACKUP; DONE; add a; RESTORE; list a", f"{THERE}: a"),
        ("BACKUP; add! a; DONE; RESTORE; list a", f"{THERE}: a"),
    ],
)
def test_a_lost_or_doubled_write_is_reported_once(script: str, violation: str) -> None:
    (text,) = ledger.judge(*parse(script))
    assert text.startswith(f"{violation}, in the list")


def test_only_vms_from_after_the_backup_may_be_reclaimed_or_not() -> None:
    script = "add a; add b; BACKUP; DONE; add c; delete b; RESTORE; list a b; list a c"
    assert ledger.judge(*parse(script, ledger.VM)) == []
    assert len(ledger.judge(*parse(f"{script}; list", ledger.VM))) == 2


def test_a_zone_that_has_begun_to_refuse_work_fails() -> None:
    history, _ = parse("add a; delete a; add! b; add? c; list")
    assert ledger.idle_keys(history, 0) == []
    assert ledger.idle_keys(history, 1) == ["no add of any image was acknowledged after 1.000000"]


def hour(**growth: float) -> list[Sample]:
    """Return a sample for each minute, in which the named figures grow evenly by so much in all."""
    start = {"pid": 7, "memory": 90, "descriptors": 40, "log": 0, "call": 2, "reference": 1}
    growth = {"log": 5000} | growth
    samples = []
    for minute in range(61):
        now = {name: value + growth.get(name, 0) * minute / 60 for name, value in start.items()}
        process = Process(int(now["pid"]), now["memory"], int(now["descriptors"]), int(now["log"]))
        samples.append(Sample({"one": process}, {"a read": Cost(now["call"], now["reference"])}))
    return samples


@pytest.mark.parametrize(
    ("growth", "violation"),
    [
        ({"memory": 13}, "memory of one in MiB grew"),
        ({"descriptors": 8}, "descriptors of one grew"),
        ({"call": 1}, "relative cost of a read grew"),
        ({"reference": -0.5}, "relative cost of a read grew"),
        ({"pid": 1}, "one was restarted"),
        ({"log": 0}, "one never compacted"),
    ],
)
def test_growth_and_what_could_hide_it_fail(growth: dict[str, float], violation: str) -> None:
    (text,) = trends.judge(hour(**growth))
    assert text.startswith(violation)


def test_a_machine_that_gets_slower_passes() -> None:
    assert trends.judge(hour(call=4, reference=2)) == []


def test_a_brief_peak_passes() -> None:
    samples = hour()
    samples[-3:] = hour(memory=200, descriptors=100, call=20)[-3:]
    assert trends.judge(samples) == []


def test_too_few_samples_fail() -> None:
    assert trends.judge(hour()[:8]) == ["only 8 samples were taken, and 9 are needed"]
