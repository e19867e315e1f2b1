"""Builds the page of impairments from their declarations."""

from oned.fitness.impairments import ALL, Impairment
from tools.docs.problems import remedy_cell

_HEAD = """\
# Impairments

An impairment keeps a server from doing a leader's job: see
[Fitness to lead](../explanation/fitness.md).
`onezone check` lists those that the servers have now. The names below also appear in the metric
`oned_impairment`, and `onezone server-promote --despite` takes them.

- *Critical*: under this leader, the zone would be of little use.
- *Degraded*: some things would fail or be slow.
- *Notice*: it is reported, but does not move the leader or raise an alert.

| name | severity | when a server has it | remedy |
|---|---|---|---|
"""


def build_impairments() -> str:
    """Every impairment with its severity, cause and remedy."""
    return _HEAD + "".join(map(_row, ALL.values()))


def _row(it: Impairment) -> str:
    lasting = f", for {it.after_seconds:g} s" if it.after_seconds else ""
    cells = (
        f"`{it.name}`",
        it.severity.name.lower(),
        f"{it.probe}{lasting}.",
        remedy_cell(it.name),
    )
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"
