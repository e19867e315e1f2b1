"""Builds the page with the order of the operator's steps, from the table that the operator runs."""

from __future__ import annotations

from onezone_operator.reconcile.order import ORDER

_INTRODUCTION = """# The order of the operator's steps

Each [reconciliation](../explanation/operator.md) goes down these rows, and takes the first step that changes something.
A row may wait instead, or Kubernetes may have refused its step. The last two columns say which later rows are then held back.
If no row has a change to make, `status.plan` shows the wait.
"""  # noqa: E501


def build_order() -> str:
    """Return the page, with a table for each group of rows."""
    lines = [_INTRODUCTION]
    for group in ORDER:
        lines += [f"## {group.title}\n", "| Step | Needs | A wait blocks | A refusal blocks |"]
        lines.append("|---|---|---|---|")
        for row in group.rows:
            needs = "; ".join(need.value for need in row.needs)
            lines.append(f"| {row.purpose} | {needs} | {row.wait.value} | {row.refusal.value} |")
        lines.append("")
    return "\n".join(lines)
