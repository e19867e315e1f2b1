"""Builds the reference page of the operator's labels and annotations."""

import ast
import inspect
from itertools import pairwise

from onezone_operator import naming


def build_labels() -> str:
    """List the project's own labels and annotations, and the standard labels that it sets."""
    own = {
        getattr(naming, name): (name.rpartition("_")[2].lower(), meaning.replace("``", "`"))
        for name, meaning in _documented(inspect.getsource(naming)).items()
        if name.endswith(("_LABEL", "_ANNOTATION"))
        and getattr(naming, name).startswith(f"{naming.GROUP}/")
    }
    selecting = ", ".join(f"`{name}`" for name in naming.selector_labels(""))
    parts = [
        "# Labels and annotations\n",
        "## Defined by OneZone\n",
        "| name | kind | meaning |\n|---|---|---|",
        *(f"| `{name}` | {kind} | {meaning} |" for name, (kind, meaning) in sorted(own.items())),
        "\n## On every object of a zone\n",
        "| label | value |\n|---|---|",
        *(f"| `{name}` | `{value}` |" for name, value in naming.object_labels("<zone>").items()),
        f"\nThe servers' pods are selected by {selecting}.",
    ]
    return "\n".join(parts) + "\n"


def _documented(source: str) -> dict[str, str]:
    """Return the docstring of each annotated constant as one line, or an empty string."""
    meanings = {}
    for each, after in pairwise([*ast.parse(source).body, ast.Pass()]):
        if isinstance(each, ast.AnnAssign) and isinstance(each.target, ast.Name):
            text = ""
            if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant):
                text = " ".join(str(after.value.value).split())
            meanings[each.target.id] = text
    return meanings
