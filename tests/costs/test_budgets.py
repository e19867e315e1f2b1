"""No common operation becomes dearer unnoticed."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.costs import budgets

ADVICE = (
    "Compare `make costs COST_ARGS=--functions` before and after your change. If the cost is"
    " needed, raise its budget in a commit of its own: see 'Budgets of cost' in the manual."
)


def test_no_operation_exceeds_its_budget():
    command = [sys.executable, "-m", "tests.costs"]
    root = Path(__file__).parents[2]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}\n{ADVICE}"
    assert {line.partition(":")[0] for line in done.stdout.splitlines()} == budgets.read().keys()


@pytest.mark.parametrize(
    ("amount", "budget", "is_excess"),
    [(103, 100, False), (103.1, 100, True), (50, 100, False), (0, 0, False), (0.01, 0, True)],
)
def test_a_cost_may_exceed_its_budget_by_three_percent(amount, budget, is_excess):
    found = budgets.excesses({"a write": {"calls": amount}}, {"a write": {"calls": budget}})
    assert bool(found) == is_excess


def test_a_cost_without_a_budget_is_an_excess():
    assert budgets.excesses({"a write": {"calls": 1}}, {}) == ["a write has no budget of calls"]
