"""`make test-all` remembers its results, and knows which are out of date."""

import subprocess

import pytest

from tools.test import Outcome
from tools.test_status import Record

NAMES = ("seeds", "sweep", "faults")


def change(record, path, *, is_committed=True):
    file = record.root / path
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("a") as opened:
        opened.write("\n")
    if is_committed:
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org"]
        for words in (["add", "-A"], ["commit", "-qm", "Change"]):
            subprocess.run([*git, *words], cwd=record.root, check=True)


def ran(record, *names, **outcome):
    for name in names:
        record.save(Outcome(name, **outcome).recorded(record.commit()))


@pytest.fixture
def record(tmp_path):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    change(Record(tmp_path), "proof/results/other.md")
    return Record(tmp_path)


def test_an_interrupted_run_continues_and_repeats_a_failure_last(record):
    assert record.due(NAMES) == list(NAMES)
    ran(record, "seeds", failed=["a test"])
    ran(record, "sweep")
    assert record.due(NAMES) == ["faults", "seeds"]
    ran(record, "faults", "seeds")
    change(record, "docs/index.md")
    assert record.due(NAMES) == record.unproven(NAMES) == []


def test_the_most_outdated_part_is_first(record):
    for name in ("sweep", "faults", "seeds"):
        ran(record, name)
        change(record, "oned/server.py")
    assert record.due(NAMES) == ["sweep", "faults", "seeds"]


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_release_warns_only_after_a_change_to_the_product(record, is_committed):
    ran(record, *NAMES)
    change(record, "tests/test_new.py", is_committed=is_committed)
    assert (record.due(NAMES), record.unproven(NAMES)) == (list(NAMES), [])
    change(record, "operator/plan.py", is_committed=is_committed)
    assert record.unproven(NAMES) == list(NAMES)


def test_uncommitted_code_and_skipped_tests_prove_nothing(record):
    ran(record, "seeds", is_skipped=True, skips=9)
    ran(record, "sweep", seconds=90, retries=1, skips=2)
    change(record, "oned/server.py", is_committed=False)
    ran(record, "faults")
    (record.root / "oned/server.py").unlink()
    assert record.unproven(NAMES) == ["seeds", "faults"]
    rows = [line.split()[3:] for line in record.table(NAMES).splitlines()[1:]]
    assert rows == [
        ["skipped", "0", "9", "0.0", "0"],
        ["passed", "1", "2", "1.5", "0"],
        ["passed", "0", "0", "0.0"],
    ]
