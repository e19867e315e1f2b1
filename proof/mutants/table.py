"""Saves the latest run in proof/results: a row for each mutant."""

import csv

from lab.results import PROOF
from proof.mutants.catalogue import MUTANTS
from proof.mutants.runner import Report

RESULTS = PROOF / "mutants.csv"


def _read_results() -> dict[str, tuple[str, int]]:
    with RESULTS.open(encoding="utf-8", newline="") as file:
        return {row["mutant"]: (row["rule"], int(row["seeds"])) for row in csv.DictReader(file)}


def found_after() -> dict[str, int]:
    """Return how many seeds each mutant needed in the latest run."""
    return {name: seeds for name, (_, seeds) in _read_results().items()}


def write(report: Report) -> None:
    """Record this run. Mutants that it left out keep their rows."""
    results = _read_results()
    results |= {trial.name: (trial.rule or "not found", trial.seeds) for trial in report.trials}
    rows = sorted((each.name, *results[each.name]) for each in MUTANTS if each.name in results)
    with RESULTS.open("w", encoding="utf-8", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows([("mutant", "rule", "seeds"), *rows])
