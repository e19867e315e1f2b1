"""The page of all declared attributes, from their schemas and the default oned.conf."""

import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from oned.config import Config
from oned.config.restricted import IMPLIED
from oned.model.common import guards
from oned.model.common.resource import Resource
from oned.resources import catalogue
from oned.resources.hooks import attributes as hook_attributes
from oned.resources.vms import attributes as vm_attributes
from oned.template.schema import Fields, Repeated, Schema
from oned.template.types import INT_MAX, BadValue, NotSupported, Text, Type

_HEAD = """\
# Attributes

The values that each attribute accepts. [VM template](vm-template.md) and the how-to guides say what
they mean, and [Input and output](input-and-output.md) how to write them. Attributes that take
free text are not listed, nor are those that are checked together with others, such as a driver's
settings or a network's address ranges. A number without an upper bound must be below 2^31.

- **Other values** says what becomes of a value that is not listed. Unless it is refused, you get
  a warning.
- **Not supported** are features of OpenNebula that `oned` lacks. Values that ask for nothing, such
  as an empty one, are accepted.
- **Kept** attributes [outlast an update that omits them](input-and-output.md#omitted-guards).
- **Restricted** attributes can be set only by the group oneadmin. They and the **encrypted** ones
  are the defaults of `*_RESTRICTED_ATTR` and `*_ENCRYPTED_ATTR` in [oned.conf](oned-conf.md).
"""

_INVALID = "?"
"""Only free text accepts this value. The error of any other type names its allowed forms."""
_ASIDE = re.compile(rf" \((units such as|unexpected).*\)| to {INT_MAX}|\.$")
_UNSUPPORTED = "**not supported**"
_LIKE_NIC = ("NIC_ALIAS", "NIC_DEFAULT", "PCI")
_TITLES = {"marketplaceapp": "Marketplace app", "vm group": "VM group"}


def _describe(kind: Type[Any]) -> tuple[str, str]:
    """Return the allowed values, which are empty for free text, and what becomes of others."""
    fallback = kind.fallback(_INVALID)
    try:
        kind.parse(_INVALID)
    except NotSupported as error:
        outcome = "refused" if fallback is None else "no effect"
        return ", ".join(error.supported) or _UNSUPPORTED, outcome
    except BadValue as error:
        allowed = _ASIDE.sub("", str(error))
    else:
        return f"up to {kind.most} bytes" if isinstance(kind, Text) and kind.most else "", "refused"
    takes_no, takes_words = (kind.read(word, None) is not None for word in ("NO", "word"))
    if takes_no and not takes_words and "NO" not in allowed:
        allowed += "; or NO"
    if later := getattr(kind, "later", ()):
        allowed += f"; {_UNSUPPORTED} and refused: {', '.join(later)}"
    if fallback is None:
        wider = kind._wider  # noqa: SLF001
        return allowed, f"passed on if {_describe(wider)[0]}, else refused" if wider else "refused"
    return allowed, {_INVALID: "passed on", "": "no effect"}.get(fallback, f"read as {fallback}")


def _table(fields: Fields) -> Iterator[str]:
    """Yield a table of the plain attributes, with one row for those that are alike."""
    rows = defaultdict[tuple[str, str], list[str]](list)
    for name, kind in sorted(fields.items()):
        if isinstance(kind, Type) and (cells := _describe(kind))[0]:
            rows[cells].append(f"`{name}`")
    if rows:
        lines = [f"| {', '.join(names)} | {' | '.join(cells)} |" for cells, names in rows.items()]
        yield "\n".join(["| Attribute | Values | Other values |", "|---|---|---|", *lines, ""])


def _vectors(schema: Schema) -> Iterator[str]:
    for name, field in sorted(schema.fields.items()):
        vector = field.each if isinstance(field, Repeated) else field
        if not isinstance(vector, Schema):
            continue
        notes, items = [], vector.fields
        if isinstance(field, Repeated):
            notes.append(f"Up to {field.most}." if field.most else "May be repeated.")
        elif name in schema.once:
            notes.append("Two different ones are refused.")
        if name in _LIKE_NIC and schema is vm_attributes.VM:
            nic = vm_attributes.VECTORS["NIC"].fields
            items = {key: kind for key, kind in items.items() if nic.get(key) is not kind}
            notes.append("Its network attributes are as in [NIC](#nic), unless listed.")
        if parts := [*([" ".join(notes) + "\n"] if notes else []), *_table(items)]:
            yield from (f"### {name}\n", *parts)


def _paths(label: str, paths: Iterable[str]) -> Iterator[str]:
    """Yield a list of attributes, with a line for the items of each vector."""
    items = defaultdict[str, list[str]](list)
    for path in sorted(set(paths)):
        vector, _, name = path.rpartition("/")
        items[vector and f" in `{vector}`"].append(f"`{name}`")
    if lines := [f"- **{label}**{key}: {', '.join(it)}\n" for key, it in sorted(items.items())]:
        yield "".join(lines)


def _kept(root: str) -> list[str]:
    """Return the paths that an update keeps with a warning, for the resource with this XML root."""
    kind = next((resource.kind for resource in _resources() if resource.kind.root == root), None)
    declared = guards.BY_TYPE.get(kind.type, ()) if kind else ()
    paths = [path for it in declared if not it.is_quiet for path in (it.path, *it.companions)]
    if root == "VM":
        paths += [guard.path for guard in guards.OF_MACHINE]
    if root == "VNET":
        paths += [f"AR/{it.path}" for it in guards.of_range(is_untagged=True)]
    return paths


def _section(word: str, prefix: str, schema: Schema) -> list[str]:
    config = Config()
    restricted = config.restricted_attributes.get(prefix, ())
    implied = [IMPLIED[name] for name in restricted if name in IMPLIED]
    parts = [
        *_table(schema.fields),
        *_paths("Restricted", [*restricted, *implied]),
        *_paths("Encrypted", config.encrypted_attributes.get(prefix, ())),
        *_paths("Kept", _kept(prefix)),
        *_vectors(schema),
    ]
    return [f"## {_TITLES.get(word, word.capitalize())}\n", *parts] if parts else []


def _resources() -> Iterator[Resource[Any]]:
    """Yield the resources in the modules that the catalogue has imported."""
    for name, module in list(sys.modules.items()):
        if name.startswith(f"{catalogue.__package__}."):
            yield from (it for it in vars(module).values() if isinstance(it, Resource))


def build_attributes() -> str:
    """Build a section for each resource, VMs first."""
    schemas = {it.kind.word: (it.kind.root, it.schema) for it in _resources()}
    schemas["hook"] = ("HOOK", hook_attributes.SCHEMA)  # its Resource is local to ``register``
    del schemas["virtual machine"], schemas["virtual network template"]  # said once
    parts = [_HEAD, *_section("virtual machine", "VM", vm_attributes.VM)]
    for word, (prefix, schema) in sorted(schemas.items()):
        parts += _section(word, prefix, schema)
    return "\n".join(parts)
