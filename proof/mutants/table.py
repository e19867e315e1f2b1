"""The tables in docs/development: one for the mutants of a zone, one for those of VMs."""

from __future__ import annotations

import re

from proof.mutants.catalogue import named
from proof.mutants.runner import Report
from proof.table import DEVELOPMENT, today, write_between_marks

HEAD = (
    "| mutant | {} | promise that it breaks | found by the rule | after seeds |\n"
    "|---|---|---|---|---|"
)
_ROW = re.compile(r"^\| ([a-z0-9-]+) \|.*\| (\d+) \|$", re.MULTILINE)


def found_after() -> dict[str, int]:
    """After how many seeds each mutant was found in the last run."""
    text = "".join(page.read_text(encoding="utf-8") for page in DEVELOPMENT.glob("mutants*.md"))
    return {name: int(seeds) for name, seeds in _ROW.findall(text)}


def write(commit: str, report: Report) -> None:
    """Put this run in place of the last one, on each page whose mutants it had."""
    pages: dict[str, list[str]] = {}
    for trial in report.trials:
        mutant, found = named(trial.name), trial.rule or "**not found**"
        page, column, value = "mutants-vms.md", "sought in", mutant.runs
        if not mutant.is_of_vms:
            page, column, value = "mutants.md", "defect", mutant.defect
        pages.setdefault(page, [HEAD.format(column)]).append(
            f"| {mutant.name} | {value} | {mutant.breaks} | {found} | {trial.seeds} |"
        )
    summary = f"{today()}, commit {commit}. {report.line()}"
    for page, rows in pages.items():
        write_between_marks(DEVELOPMENT / page, "\n".join(["", summary, "", *rows, ""]))
