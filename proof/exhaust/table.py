"""Saves the latest run of each search as a row in proof/results/exhaust.md."""

from lab.results import PROOF, machine, save, today
from proof.exhaust.search import Found

RESULTS = PROOF / "exhaust.md"
HEAD = (
    "| search | date | commit | bounds | states | transitions | depth | s | extent | violations"
    " | machine |\n"
    "|---|---|---|---|---|---|---|---|---|---|---|"
)
STATES, TRANSITIONS = 4, 5
"""Columns that are added up."""


def row(commit: str, found: Found) -> list[str]:
    return [
        found.bounds.name,
        today(),
        commit,
        found.bounds.told(),
        f"{found.states:,}",
        f"{found.transitions:,}",
        str(found.depth),
        f"{found.seconds:.0f}",
        found.extent,
        str(found.violations),
        machine(),
    ]


def rows_of(text: str) -> dict[str, list[str]]:
    """Parse a table into its rows, by search."""
    cells = [[cell.strip() for cell in line.strip("|").split("|")] for line in text.splitlines()]
    return {found[0]: found for found in cells[2:] if found[0] != "together"}


def table(rows: list[list[str]]) -> str:
    """The whole table, with a sum."""
    states, transitions = (
        f"{sum(int(found[column].replace(',', '')) for found in rows):,}"
        for column in (STATES, TRANSITIONS)
    )
    together = ["together", "", "", "", states, transitions, "", "", "", "", ""]
    return "\n".join([HEAD, *(f"| {' | '.join(found)} |" for found in [*rows, together])])


def write_table(commit: str, found: list[Found], names: list[str]) -> None:
    """Replace the rows of these searches, and keep the others.

    Rows are in the order of ``names``; other searches are dropped.
    """
    rows = rows_of(RESULTS.read_text(encoding="utf-8")) if RESULTS.exists() else {}
    rows |= {each.bounds.name: row(commit, each) for each in found}
    save(RESULTS, table([rows[name] for name in names if name in rows]))
