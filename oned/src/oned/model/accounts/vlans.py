"""Which VLANs the members of a group may ask for in their networks."""

import re
from collections.abc import Iterable

from oned.model.pools import xml
from oned.model.tables.attached import Attached, OfGroup
from oned.model.tables.entry import Reader
from oned.template import Template, Vector, types
from oned.template.schema import Repeated, Schema

RULES = Attached("group_vlans", OfGroup, shared=False)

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
    """Validate the RULE vectors of a template, and return the XML to store for group ``oid``.

    Raises:
        VlanError, InvalidAttribute: one is malformed.
    """
    _SCHEMA.check(template)
    texts = [
        rule.get(name, "") for rule in template.vectors("RULE") for name in ("ID", "VNTEMPLATE")
    ]
    if sum(text.count(",") for text in texts) + len(texts) // 2 > SPANS_MAX:
        raise VlanError(f"The VLAN rules of a group name {SPANS_MAX} IDs and ranges at most.")
    rules = Template()
    rules.set("ID", str(oid))
    for vector in template.vectors("RULE"):
        rules.add("RULE", _checked(vector))
    return rules.to_xml(_ROOT)


def none(oid: int) -> str:
    """Return the VLAN_RULES element for a group that has no rules."""
    return f"<{_ROOT}><ID>{xml.cdata(str(oid))}</ID></{_ROOT}>"


def allowed(reader: Reader, groups: Iterable[int], scope: str, template_id: int) -> list[range]:
    """Return the ranges of VLAN IDs that any of these groups may use for ``scope``.

    ``scope`` is an attribute, such as VLAN_ID. ``template_id`` is the network's template, or -1 for
    none.
    """
    bodies = filter(None, (RULES.body(reader, oid) for oid in sorted(groups)))
    return merged(
        span
        for body in bodies
        for rule in xml.Body(body).repeated("RULE")
        if rule["SCOPE"] in (scope, "ANY")
        if rule["VNTEMPLATE"] == _ANY_TEMPLATE
        or any(template_id in template_ids for template_ids in _spans(rule["VNTEMPLATE"]))
        for span in _spans(rule["ID"])
    )


def merged(spans: Iterable[range]) -> list[range]:
    """Sort ranges, and join those that touch."""
    joined: list[range] = []
    for span in sorted(filter(None, spans), key=lambda each: each.start):
        if joined and span.start <= joined[-1].stop:
            joined[-1] = range(joined[-1].start, max(joined[-1].stop, span.stop))
        else:
            joined.append(span)
    return joined


def _spans(text: str) -> list[range]:
    """Parse a list such as ``1-5,9`` into ranges."""
    bounds = (part.split("-") for part in text.split(","))
    return [range(int(each[0]), int(each[-1]) + 1) for each in bounds]


def _checked(rule: Vector) -> Vector:
    """Validate one rule, and return it in normalized form. Raise ``VlanError`` if it is invalid."""
    vector = {name: types.bare(text).replace(", ", ",") for name, text in rule.items()}
    scope = vector.get("SCOPE", "").upper()
    _check_ranges("ID", vector.get("ID", ""))
    if scope not in _SCOPES:
        raise VlanError("Wrong SCOPE in rule.")
    templates = vector.get("VNTEMPLATE", "") or _ANY_TEMPLATE
    if templates != _ANY_TEMPLATE:
        _check_ranges("VNTEMPLATE", templates)
    return Vector({"ID": vector["ID"], "SCOPE": scope, "VNTEMPLATE": templates})


def _check_ranges(name: str, text: str) -> None:
    """Raise ``VlanError`` unless ``text`` is a list of IDs and ranges, such as ``1-5,9``."""
    if not text:
        raise VlanError(f"Missing {name} in rule.")
    if not _RANGES.fullmatch(text):
        raise VlanError(f"Invalid {name} specification.")
