"""The costs that were counted, and the committed budgets that they must keep."""

import json
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from types import CodeType

FILE = Path(__file__).with_name("budgets.json")
TOLERANCE = 0.03
CALLS = "calls"

Figures = dict[str, dict[str, float]]
"""Amounts by operation and unit."""


@dataclass(frozen=True)
class Cost:
    """``amounts`` by unit, and the Python calls by function."""

    amounts: Mapping[str, float]
    functions: Mapping[str, float]

    @classmethod
    def of(cls, calls: Counter[CodeType], others: Mapping[str, float]) -> Cost:
        functions = Counter[str]()
        for code, count in calls.items():
            functions[f"{Path(*Path(code.co_filename).parts[-3:])}:{code.co_qualname}"] += count
        return cls({CALLS: calls.total(), **others}, functions)

    def __sub__(self, other: Cost) -> Cost:
        return Cost(_less(self.amounts, other.amounts), _less(self.functions, other.functions))

    def __truediv__(self, count: float) -> Cost:
        return Cost(_shared(self.amounts, count), _shared(self.functions, count))


def _less(amounts: Mapping[str, float], others: Mapping[str, float]) -> dict[str, float]:
    return {name: amount - others.get(name, 0) for name, amount in amounts.items()}


def _shared(amounts: Mapping[str, float], count: float) -> dict[str, float]:
    return {name: round(amount / count, 2) for name, amount in amounts.items()}


def read() -> Figures:
    budgets: Figures = json.loads(FILE.read_text())
    return budgets


def write(counted: Figures) -> None:
    """Make these figures the budgets."""
    FILE.write_text(json.dumps(counted, indent=2, sort_keys=True) + "\n")


def excesses(counted: Figures, budgets: Figures) -> list[str]:
    """Describe each figure that exceeds its budget by more than the tolerance, or has none."""
    found = []
    for operation, amounts in counted.items():
        for unit, amount in amounts.items():
            budget = budgets.get(operation, {}).get(unit)
            if budget is None:
                found.append(f"{operation} has no budget of {unit}")
            elif amount > budget + TOLERANCE * abs(budget):
                found.append(f"{operation} takes {amount:g} {unit}, and its budget is {budget:g}")
    return found
