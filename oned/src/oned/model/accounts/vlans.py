"""Which VLANs the members of a group may ask for in their networks."""

from __future__ import annotations

import re
from collections.abc import Iterable

from oned.model.pools import xml
from oned.model.tables.attached import Attached, OfGroup
from oned.model.tables.entry import Reader
from oned.model.tables.levels import Level
from oned.template import Template, Vector, types
from oned.template.schema import Repeated, Schema

RULES = Attached("group_vlans", OfGroup, level=Level.HOSTS, shared=False)

SPANS_MAX = 4096
"""IDs and ranges in the rules of one group. A member's new network is compared with each."""

_ROOT = "VLAN_RULES"
_SCOPES = frozenset({"VLAN_ID", "OUTER_VLAN_ID", "CVLAN", "VLAN_TAGGED_ID", "ANY"})
_ANY_TEMPLATE = "-1"
_RANGES = re.compile(r"[0-9]{1,9}(-[0-9]{1,9})?(,[0-9]{1,9}(-[0-9]{1,9})?)*")
_RULE = Schema(dict.fromkeys(("ID", "SCOPE", "VNTEMPLATE"), types.TEXT), guarded=("VNTEMPLATE",))
_SCHEMA = Schema({"RULE": Repeated(_RULE)}, guarded=("RULE",))


class VlanError(ValueError):
    """A VLAN rule is invalid. The text is OpenNebula's."""


def written(oid: int, template: Template) -> str:
    """The rules of group ``oid`` as XML, from a template with any number of them.

    Raises:
        VlanError, InvalidAttribute: one is malformed.
    """
    _SCHEMA.check(template)
    texts = [it.get(name, "") for it in template.vectors("RULE") for name in ("ID", "VNTEMPLATE")]
    if sum(text.count(",") for text in texts) + len(texts) // 2 > SPANS_MAX:
        raise VlanError(f"The VLAN rules of a group name {SPANS_MAX} IDs and ranges at most.")
    rules = Template()
    rules.set("ID", str(oid))
    for vector in template.vectors("RULE"):
        rules.add("RULE", _checked(vector))
    return rules.to_xml(_ROOT)


def none(oid: int) -> str:
    """What a group without rules shows."""
    return f"<{_ROOT}><ID>{xml.cdata(str(oid))}</ID></{_ROOT}>"


def allowed(reader: Reader, groups: Iterable[int], scope: str, template_id: int) -> list[range]:
    """Return the IDs that these groups may use in a network from a template, or from none (-1)."""
    bodies = filter(None, (RULES.body(reader, oid) for oid in sorted(groups)))
    return merged(
        span
        for body in bodies
        for rule in xml.Body(body).repeated("RULE")
        if rule["SCOPE"] in (scope, "ANY")
        if rule["VNTEMPLATE"] == _ANY_TEMPLATE
        or any(template_id in each for each in _spans(rule["VNTEMPLATE"]))
        for span in _spans(rule["ID"])
    )


def merged(spans: Iterable[range]) -> list[range]:
    """Sort ranges, and join those that touch."""
    found: list[range] = []
    for span in sorted(filter(None, spans), key=lambda each: each.start):
        if found and span.start <= found[-1].stop:
            found[-1] = range(found[-1].start, max(found[-1].stop, span.stop))
        else:
            found.append(span)
    return found


def _spans(text: str) -> list[range]:
    bounds = (part.split("-") for part in text.split(","))
    return [range(int(each[0]), int(each[-1]) + 1) for each in bounds]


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
