"""Restricts the group ``default`` of a zone that was upgraded or imported with an open one."""

from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, Draft
from oned.model.common import former_defaults
from oned.model.common.former_defaults import FormerDefault
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import DEFAULT, MEMBERS, SecurityGroup
from oned.template import Vector


def _admit_all(group: SecurityGroup) -> list[Vector]:
    """Return the rules of ``default`` that let in everything from anywhere; none for others."""
    if group.oid != DEFAULT or group.read_only:
        return []
    pairs = zip(group.template.vectors("RULE"), rules.read_all(group.template), strict=True)
    return [
        vector
        for vector, rule in pairs
        if rule["is_inbound"] and rule["protocol"] == "ALL"
        if not (rule["addresses"] or rule["network"])
    ]


def _restrict(group: SecurityGroup) -> bool:
    """Replace the rules that let in everything by those of a new zone. Return True if any were."""
    if not (removed := _admit_all(group)):
        return False
    kept = [it for it in group.template.vectors("RULE") if it not in removed]
    group.template.remove("RULE")
    for vector in kept:
        group.template.add("RULE", vector)
    group.admit_basics()
    return True


def _is_needed(call: Call, group: SecurityGroup) -> bool:
    """Return True if the group is an open ``default``, and a VM has it."""
    return bool(_admit_all(group) and MEMBERS.find(call.reader, group_id=DEFAULT, limit=1))


OPEN = FormerDefault(
    "OPEN",
    SecurityGroup,
    "It lets in all traffic from anywhere.",
    _is_needed,
    otherwise=lambda _call, group: _restrict(group),
)


@UPDATED.of(SecurityGroup)
def _follow_update(draft: Draft, group: SecurityGroup) -> None:
    """Restrict ``default`` when an update ends OPEN, and end OPEN when one restricts the group."""
    if OPEN.has_ended(draft.call.view(SecurityGroup, group.oid), group):
        _restrict(group)
    elif not _admit_all(group):
        former_defaults.drop(group, OPEN)
