"""`make test-all` remembers its results, and knows which are out of date."""

import shutil
import subprocess

import pytest

from tools.test import Outcome
from tools.test_status import Record

NAMES = ("seeds", "sweep", "faults")
RAFT = "oned/src/oned/raft/log.py"
CHAOS = "proof/tests/test_chaos.py"


def change(record, path, text="\n", *, is_committed=True):
    file = record.root / path
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("a") as opened:
        opened.write(text)
    if is_committed:
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org"]
        for words in (["add", "-A"], ["commit", "-qm", "Change"]):
            subprocess.run([*git, *words], cwd=record.root, check=True)


def ran(record, *names, **outcome):
    for name in names:
        record.save(Outcome(name, **outcome).recorded(record.commit(), record.inputs(name)))


@pytest.fixture
def record(tmp_path):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    change(Record(tmp_path), "proof/results/other.md", is_committed=False)
    change(Record(tmp_path), RAFT)
    return Record(tmp_path)


def test_an_interrupted_run_continues_and_repeats_a_failure_last(record):
    assert list(record.due(NAMES)) == list(NAMES)
    ran(record, "seeds", failed=["a test"])
    ran(record, "sweep")
    assert list(record.due(NAMES).items()) == [
        ("faults", "no inputs recorded"),
        ("seeds", "failed"),
    ]
    ran(record, "faults", "seeds")
    change(record, "docs/index.md")
    assert record.due(NAMES) == {}


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_change_makes_only_the_parts_due_that_have_it_as_an_input(record, is_committed):
    ran(record, *NAMES)
    change(record, CHAOS, is_committed=is_committed)
    assert record.due(NAMES) == {"faults": "changed: selection, tests"}
    ran(record, "faults")
    change(record, RAFT, is_committed=is_committed)
    assert record.due(NAMES) == dict.fromkeys(NAMES, "changed: consensus")


def test_content_and_paths_count_but_commits_do_not(record):
    change(record, RAFT, is_committed=False)
    ran(record, *NAMES)
    change(record, "README.md")
    assert record.due(NAMES) == {}
    moved = (record.root / RAFT).rename(record.root / f"{RAFT}i")
    assert list(record.due(NAMES)) == list(NAMES)
    moved.rename(record.root / RAFT)
    assert record.due(NAMES) == {}


def test_the_commands_of_a_page_count_but_its_prose_does_not(record):
    change(record, CHAOS, "from lab import (\n    guide,\n)\n")
    change(record, "lab/guide.py", 'STEPS = "hosts.md#Prepare"')
    change(record, "docs/how-to/hosts.md", "# Prepare\n```sh\ntrue\n```\n")
    ran(record, *NAMES)
    change(record, "docs/how-to/hosts.md", "Then wait.\n")
    assert record.due(NAMES) == {}
    change(record, "docs/how-to/hosts.md", "```sh\nfalse\n```\n")
    change(record, "lab/scripts/boot")
    assert record.due(NAMES) == {"faults": "changed: pages, support"}


def test_every_part_stays_due_without_git(record):
    shutil.rmtree(record.root / ".git")
    ran(record, *NAMES)
    assert list(record.due(NAMES)) == list(NAMES)


def test_the_table_counts_overlapping_time_once(record):
    ran(record, "seeds", is_skipped=True, skips=9, seconds=3600)
    ran(record, "sweep", seconds=5400, overlap_seconds=3600, cpu_seconds=90, retries=1)
    _, seeds, sweep, _, _, total, due = record.table(NAMES).splitlines()
    assert seeds.split()[3:] == ["skipped", "0", "9", "60.0", "0.0", "skipped"]
    assert sweep.split()[3:] == ["passed", "1", "0", "90.0", "60.0", "1.5", "no"]
    assert total == "total: 3 parts, 90 minutes (1.5 hours) of wall time; not yet timed: faults"
    assert due.startswith("due: 2 parts, 60 minutes")
