"""Renders a VM's SECURITY_GROUP_RULE attributes. Unlike OpenNebula, a VM stores no copy of them.

Functions that return ``Steps`` yield cost estimates, so that the server can pause them.
"""

from collections.abc import Mapping
from functools import lru_cache

from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools import objects
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.resources.networks.model import Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import MEMBERS, SecurityGroup
from oned.template import Vector
from oned.template.xml import element

RANGES_MAX = 16
"""A rule is shown once for each address range of its network, unless that has more than this."""

REPEATED_MAX = 1 << 20
"""Characters of such repetitions in one VM. Further rules are shown once, as they were written."""

_GROUPS = rows.loose(
    MEMBERS.name,
    "SELECT body FROM secgroup_vms JOIN secgroup_pool ON oid = group_id WHERE vm = ?"
    " ORDER BY group_id",
)


def shown(call: Call, vm: int) -> str:
    """Return the XML of a VM's security group rules, rendered with pauses if it is large."""
    return call.sliced(("rules of", vm), lambda own: render(own.reader, vm))


def render(reader: Reader, vm: int) -> Steps[str]:
    """Return the XML of the rules of all of a VM's groups, yielding each step's cost.

    Within limits, a rule that names a network is repeated for each of its address ranges.
    """
    parts = []
    room = REPEATED_MAX
    extents: dict[int, list[dict[str, str]]] = {}
    for (body,) in reader.rows(*_GROUPS(vm)):
        for text, rule, network_id in _rules(str(body)):
            if network_id is None or room < len(text):
                parts.append(text)
                continue
            if network_id not in extents:
                extents[network_id] = yield from _extents(reader, network_id)
            if not 0 < len(extents[network_id]) * len(text) <= room:
                parts.append(text)
                continue
            parts.append("".join([_element({**rule, **it}) for it in extents[network_id]]))
            room -= len(parts[-1])
            yield len(parts[-1]) // 4
        yield len(str(body))
    return "".join(parts)


def _extents(reader: Reader, network_id: int) -> Steps[list[dict[str, str]]]:
    """Return the ID, type, size and first address of each of a network's ranges.

    Returns [] if the network was deleted, or has more than ``RANGES_MAX``.
    """
    _, body = objects.read_body(reader, Network.KIND, network_id) or (None, "")
    yield QUERY + len(body) // UNPARSED
    ranges = Network.parse(body).ranges if body else []
    yield len(ranges) * QUERY
    if len(ranges) > RANGES_MAX:
        return []
    return [
        {"AR_ID": str(each.id), "TYPE": each.type, "SIZE": str(each.size), **each.address(0)}
        for each in ranges
    ]


@lru_cache(64)
def _rules(body: str) -> list[tuple[str, Mapping[str, str], int | None]]:
    """Return (XML, items, network ID or None) for each rule in a security group's body."""
    group = SecurityGroup.parse(body)
    names = {"SECURITY_GROUP_ID": str(group.oid), "SECURITY_GROUP_NAME": group.name}
    labelled = [{**rule, **names} for rule in group.template.vectors("RULE")]
    return [(_element(rule), rule, rules.network_id(rule)) for rule in labelled]


def _element(items: Mapping[str, str]) -> str:
    """Render one SECURITY_GROUP_RULE element."""
    return element("SECURITY_GROUP_RULE", Vector(items))
