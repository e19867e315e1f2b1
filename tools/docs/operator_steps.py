"""Builds the pages on the operator's steps and a zone's objects, from the operator's tables."""

from onezone_operator.models.inventory import DERIVED, IRREPLACEABLE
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


def build_objects() -> str:
    """Return the page that lists a zone's irreplaceable and derived objects."""
    lines = [
        "# A zone's objects\n",
        "The names are those of a OneZone called `zone`. Each server has a pod and a PVC.\n",
        "## Irreplaceable\n",
        "These are created once, and must be [brought back](../how-to/lost-objects.md).\n",
        "| Kind | Name | Holds |\n|---|---|---|",
        *(f"| {each.kind} | `{each.name('zone')}` | {each.holds} |" for each in IRREPLACEABLE),
        "\n## Derived\n",
        "The operator recreates those that the spec needs, and reverts changes to them.\n",
        "| Name | Kinds |\n|---|---|",
        *(f"| `{each.name('zone')}` | {', '.join(each.kinds)} |" for each in DERIVED),
    ]
    return "\n".join(lines) + "\n"
