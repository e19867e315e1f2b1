"""``--write-table`` saves facts with their command, date, commit and machine."""

from collections import Counter
from pathlib import Path

import pytest

from lab import results
from proof.chaos.__main__ import Report
from proof.chaos.table import write_table
from proof.sim.__main__ import main

KINDS = (
    *("", "--cloud", "--series", "--restores", "--federation"),
    *("--fitness", "--fitness --cloud", "--shared"),
)


@pytest.fixture
def saved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(results, "PROOF", tmp_path)
    return tmp_path


def test_each_kind_of_seeds_has_its_own_file(saved: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in KINDS:
        monkeypatch.setattr("sys.argv", f"sim {kind} --seeds 7:7 --jobs 1 --write-table".split())
        assert main() == 0
    texts = [path.read_text() for path in saved.iterdir()]
    commands = {f"python -m proof.sim {kind}".strip() for kind in KINDS}
    assert {text.split("`")[1] for text in texts} == commands
    for text in texts:
        assert f"commit {results.current_commit()}; {results.machine()}" in text
        assert text.endswith(" 0 violations\n")


def test_chaos_counts_its_violations_for_each_kind_of_database(saved: Path) -> None:
    for wrong in ([], ["a lost write"]):
        report = Report(1, 3, 60.0, Counter(), Counter(kill=2), Counter(), 4, 1.5, wrong)
        write_table("abc", [report.row()], with_mariadb=bool(wrong))
    assert (saved / "chaos.md").read_text().endswith("| 1.5 s | 0 |\n")
    *_, head, rule, row = (saved / "chaos-mariadb.md").read_text().splitlines()
    assert row.endswith("| 1.5 s | 1 |")
    assert head.count("|") == rule.count("|") == row.count("|")
