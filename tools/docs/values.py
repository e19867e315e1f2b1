"""The page of the chart's values, from values.yaml: defaults, and the comments above them."""

import json
import re
from collections.abc import Iterator
from typing import Any

import yaml

from tools import commands

VALUES = commands.ROOT / "charts" / "onezone-operator" / "values.yaml"
_COMMENT = re.compile(r"\s*# ([\w.]+(?:, [\w.]+)*): (.*)")
_MORE = re.compile(r"\s*# (.*)")


_HEAD = """\
# Helm values

Values of the chart `charts/onezone-operator`. To change one: `helm upgrade onezone-operator
oci://$REGISTRY/onezone-operator --version $VERSION --namespace onezone-system
--reset-then-reuse-values --set NAME=VALUE`. See
[Install the operator](../how-to/install.md).

| value | default | meaning |
|---|---|---|"""


def _comments() -> dict[str, str]:
    """Path of a value -> its comment, which begins with the path."""
    found: dict[str, str] = {}
    names: list[str] = []
    for line in VALUES.read_text().splitlines():
        if match := _COMMENT.fullmatch(line):
            names = match[1].split(", ")
            found |= dict.fromkeys(names, match[2])
        elif names and (match := _MORE.fullmatch(line)):
            for name in names:
                found[name] += f" {match[1]}"
        else:
            names = []
    return found


def _rows(values: dict[str, Any], comments: dict[str, str], prefix: str = "") -> Iterator[str]:
    for key, value in values.items():
        path = f"{prefix}{key}"
        meaning = re.sub(r"([|<*])", r"\\\1", comments.get(path, ""))
        is_group = isinstance(value, dict) and any(name.startswith(f"{path}.") for name in comments)
        default = "" if is_group else f"`{json.dumps(value)}`"
        yield f"| `{path}` | {default} | {meaning[:1].upper()}{meaning[1:]} |"
        if is_group:
            yield from _rows(value, comments, f"{path}.")


def build_values() -> str:
    parts = [
        _HEAD,
        *_rows(yaml.safe_load(VALUES.read_text()), _comments()),
    ]
    return "\n".join(parts) + "\n"
