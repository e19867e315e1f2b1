"""Renders a VM's SECURITY_GROUP_RULE attributes. Unlike OpenNebula, a VM stores no copy of them."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.resources.networks.model import Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import MEMBERS, SecurityGroup
from oned.template import Vector
from oned.template.xml import element

RANGES_MAX = 16
"""A rule is shown once for each address range of its network, unless that has more than this."""

_GROUPS = rows.loose(
    MEMBERS.name,
    "SELECT body FROM secgroup_vms JOIN secgroup_pool ON oid = group_id WHERE vm = ?"
    " ORDER BY group_id",
)


def to_xml(reader: Reader, vm: int) -> str:
    parts = []
    for (body,) in reader.rows(*_GROUPS(vm)):
        for text, rule, network_id in _rules(str(body)):
            network = None if network_id is None else Network.load(reader, network_id)
            if network is None or not 0 < len(network.ranges) <= RANGES_MAX:
                parts.append(text)
                continue
            for each in network.ranges:
                extent = {key: each.values()[key] for key in ("AR_ID", "TYPE", "SIZE")}
                parts.append(_element({**rule, **extent, **each.address(0)}))
    return "".join(parts)


@lru_cache(64)
def _rules(body: str) -> list[tuple[str, Mapping[str, str], int | None]]:
    group = SecurityGroup.parse(body)
    names = {"SECURITY_GROUP_ID": str(group.oid), "SECURITY_GROUP_NAME": group.name}
    found = [{**rule, **names} for rule in group.template.vectors("RULE")]
    return [(_element(rule), rule, rules.network_id(rule)) for rule in found]


def _element(items: Mapping[str, str]) -> str:
    return element("SECURITY_GROUP_RULE", Vector(items))
