"""The page of the API's methods, from the registry that answers them."""

import json
from itertools import groupby

from oned.model.calls.registry import Method, Parameter, Where
from oned.model.tables.levels import FLOOR
from oned.resources.catalogue import all_methods

_HEAD = """\
# XML-RPC methods

`oned` has all {theirs} methods of OpenNebula's API, and {ours} more that end in "{mark}".
Those for raw SQL, and those between servers or zones, only say why they are refused
([Compatibility](compatibility.md)). The first parameter is always the session, `user:password`.
Parameters in brackets are optional, with their default. A failed call says in a header whether to
repeat it: see [Failures](failures.md).

- **right**: what a caller outside the group oneadmin needs, by permissions or
  [ACL rules](../explanation/users-and-rights.md).
- **server**: *leader* if a follower forwards the call; *any* if each server answers from its own
  data."""

OWN = "(not in OpenNebula)"
"""Ends the summary of each method that OpenNebula lacks."""


def _resource(method: Method) -> str:
    return method.name.split(".")[1]


def _shown(parameter: Parameter) -> str:
    text = f"{parameter.name}: {parameter.type.value}"
    if parameter.is_required:
        return text
    default = json.dumps(parameter.default)
    return f"[{text} = {default}]"


def build_calls() -> str:
    """Every method with its parameters."""
    registry = all_methods()
    methods = [registry.get(name) for name in registry.names() if name.startswith("one.")]
    ours = sum(method.help.endswith(OWN) for method in methods)
    parts = [_HEAD.format(theirs=len(methods) - ours, ours=ours, mark=OWN)]
    for resource, group in groupby(methods, key=_resource):
        parts.append(
            f"\n## {resource}\n\n| method | parameters | right | server | |\n|---|---|---|---|---|"
        )
        for method in group:
            remark = ". Refused until an upgrade is complete" if method.level > FLOOR else ""
            cells = (
                f"`{method.name}`",
                ", ".join(map(_shown, method.parameters)),
                ", ".join(method.rights),
                "leader" if method.where is Where.LEADER else "any",
                method.help + remark,
            )
            parts.append(f"| {' | '.join(cells)} |")
    return "\n".join(parts) + "\n"
