"""Saves the latest run in proof/results, with a row for each zone."""

from lab.results import save_proof

HEAD = (
    "| servers | seed | s | acknowledged | failed | unknown | faults | elections | healed in"
    " | violations |\n"
    "|---|---|---|---|---|---|---|---|---|---|"
)


def write_table(commit: str, rows: list[list[str]], *, with_mariadb: bool = False) -> None:
    """Replace the previous run on the same kind of database."""
    name, flag = ("chaos-mariadb", " --mariadb") if with_mariadb else ("chaos", "")
    lines = [HEAD, *(f"| {' | '.join(row)} |" for row in rows)]
    save_proof(name, f"python -m proof.chaos{flag}", commit, "\n".join(lines))
