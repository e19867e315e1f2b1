"""The table in docs/development/fault-tests.md, between its two marks."""

from __future__ import annotations

from lab.results import DEVELOPMENT, today, write_between_marks

PAGE = DEVELOPMENT / "fault-tests.md"
HEAD = (
    "| date | commit | servers | seed | s | acknowledged | failed | unknown | faults | elections"
    " | healed in | verdict |\n"
    "|---|---|---|---|---|---|---|---|---|---|---|---|"
)


def write_table(commit: str, rows: list[list[str]]) -> None:
    """Put these rows in place of the last run's."""
    lines = [HEAD, *(f"| {' | '.join([today(), commit, *row])} |" for row in rows)]
    write_between_marks(PAGE, "\n".join(lines))
