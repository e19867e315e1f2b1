"""Saves the latest run in proof/results/chaos.md."""

from __future__ import annotations

from lab.results import PROOF, save, today

HEAD = (
    "| date | commit | servers | seed | s | acknowledged | failed | unknown | faults | elections"
    " | healed in | verdict |\n"
    "|---|---|---|---|---|---|---|---|---|---|---|---|"
)


def write_table(commit: str, rows: list[list[str]]) -> None:
    """Replace the rows of the previous run."""
    lines = [HEAD, *(f"| {' | '.join([today(), commit, *row])} |" for row in rows)]
    save(PROOF / "chaos.md", "\n".join(lines))
