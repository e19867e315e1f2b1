"""Which VLANs the members of a group may ask for in their networks."""

from __future__ import annotations

import re

from oned.model.pools import xml
from oned.model.tables.attached import Attached, OfGroup
from oned.model.tables.levels import Level
from oned.template import Template, Vector, types
from oned.template.schema import Repeated, Schema

RULES = Attached("group_vlans", OfGroup, level=Level.HOSTS)

_ROOT = "VLAN_RULES"
_SCOPES = frozenset({"VLAN_ID", "OUTER_VLAN_ID", "CVLAN", "VLAN_TAGGED_ID", "ANY"})
_ANY_TEMPLATE = "-1"
_RANGES = re.compile(r"[0-9]{1,9}(-[0-9]{1,9})?(,[0-9]{1,9}(-[0-9]{1,9})?)*")
_RULE = Schema(dict.fromkeys(("ID", "SCOPE", "VNTEMPLATE"), types.TEXT), guarded=("VNTEMPLATE",))
_SCHEMA = Schema({"RULE": Repeated(_RULE)}, guarded=("RULE",))


class VlanError(ValueError):
    """A rule that is none; the text is OpenNebula's."""


def written(oid: int, template: Template) -> str:
    """The rules of group ``oid`` as XML, from a template with any number of them.

    Raises:
        VlanError, InvalidAttribute: one is malformed.
    """
    _SCHEMA.check(template)
    rules = Template()
    rules.set("ID", str(oid))
    for vector in template.vectors("RULE"):
        rules.add("RULE", _checked(vector))
    return rules.to_xml(_ROOT)


def none(oid: int) -> str:
    """What a group without rules shows."""
    return f"<{_ROOT}><ID>{xml.cdata(str(oid))}</ID></{_ROOT}>"


def _checked(given: Vector) -> Vector:
    vector = {name: types.bare(text).replace(", ", ",") for name, text in given.items()}
    scope = vector.get("SCOPE", "").upper()
    _check_ranges("ID", vector.get("ID", ""))
    if scope not in _SCOPES:
        raise VlanError("Wrong SCOPE in rule.")
    templates = vector.get("VNTEMPLATE", "") or _ANY_TEMPLATE
    if templates != _ANY_TEMPLATE:
        _check_ranges("VNTEMPLATE", templates)
    return Vector({"ID": vector["ID"], "SCOPE": scope, "VNTEMPLATE": templates})


def _check_ranges(name: str, text: str) -> None:
    if not text:
        raise VlanError(f"Missing {name} in rule.")
    if not _RANGES.fullmatch(text):
        raise VlanError(f"Invalid {name} specification.")
