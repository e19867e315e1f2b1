"""Decides which security groups a network gives to its NICs, and whether hosts enforce them.

A network that names no group lists ``default`` alone. That group is then *implied*: a NIC gets it
only if neither the NIC nor its address range names another.
"""

import json
from collections.abc import Callable, Iterable

from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.common.former_defaults import FormerDefault
from oned.model.pools.objects import MODELS
from oned.model.tables import rows
from oned.resources.networks import filtering, updates
from oned.resources.networks.filtering import DEFAULT, GROUPS
from oned.resources.networks.model import Network
from oned.template import Template

CHECKS: list[Callable[[Call, Network, Network | None, Template], None]] = []
"""Each gets a new or changed network, the stored one, and the template that it comes from.

``oned.resources.secgroups`` adds the check that needs the groups themselves.
"""

_HAS_JOINED = rows.loose(
    "secgroup_vms",
    "SELECT 1 FROM json_each(?) AS vms"
    " CROSS JOIN secgroup_vms AS one ON one.vm = vms.value AND one.group_id = 0"
    " CROSS JOIN secgroup_vms AS other ON other.vm = vms.value AND other.group_id > 0 LIMIT 1",
)


def existing(call: Call, ids: Iterable[int]) -> set[int]:
    """Return those of the security group IDs that still exist.

    OpenNebula and earlier releases deleted groups that a network still named.
    """
    return {oid for oid in ids if call.peek(MODELS[ObjectType.SECGROUP], oid)}


def listed(network: Network, range_id: int) -> set[int]:
    """Return the groups that a network and its range ``range_id`` list, also an implied one."""
    part = network.find_range(range_id)
    of_range = filtering.group_ids(part.attributes if part else {})
    return filtering.group_ids(network.template) | of_range


def inherited(call: Call, network: Network, range_id: int, own: set[int]) -> set[int]:
    """Return the groups that a NIC gets from a range, if it names the groups ``own`` itself."""
    part = network.find_range(range_id)
    of_range = existing(call, filtering.group_ids(part.attributes if part else {}))
    of_network = existing(call, filtering.group_ids(network.template))
    if of_network != {DEFAULT} or JOINED.applies(call, network):
        return of_network | of_range
    return of_range or (set() if own else {DEFAULT})


def by_range(network: Network) -> dict[int, set[int]]:
    """Return the groups that each range lists itself, by its ID, and the network's under -1."""
    of_ranges = {it.id: filtering.group_ids(it.attributes) for it in network.ranges}
    return {-1: filtering.group_ids(network.template), **of_ranges}


def drop_joined(call: Call, network: Network) -> bool:
    """Remove ``default`` from a network that also names other groups. Return True if it did."""
    named = filtering.group_ids(network.template)
    if is_joined := existing(call, named) > {DEFAULT}:
        network.template.set(GROUPS, filtering.listed(named - {DEFAULT}))
    return is_joined


def unset_switches(network: Network) -> set[str]:
    """Return the attributes that would turn on a network's filtering, and that it does not set."""
    parts = ({"VN_MAD": network.vn_mad}, *(it.attributes for it in network.ranges))
    switches = map(filtering.switch_of, parts)
    return {key for key in switches if key and not network.template.get(key)}


def _has_joined(call: Call, network: Network) -> bool:
    """Return True if a VM of the network has ``default`` and another group."""
    vms = json.dumps(sorted(updates.vms_of(call, network)))
    return bool(call.reader.rows(*_HAS_JOINED(vms)))


def _turn_on(_call: Call, network: Network) -> bool:
    """Turn on a network's filtering unless it sets that itself. Return True if it changed."""
    switches = unset_switches(network)
    for key in sorted(switches):
        network.template.set(key, "YES")
    return bool(switches)


UNFILTERED = FormerDefault(
    "UNFILTERED",
    Network,
    "Hosts do not enforce its security groups and spoofing filters.",
    lambda call, network: bool(unset_switches(network) and updates.vms_of(call, network)),
    otherwise=_turn_on,
)

JOINED = FormerDefault(
    "DEFAULT_JOINS",
    Network,
    "Its NICs have the security group default, also where they or the network name others.",
    _has_joined,
    otherwise=drop_joined,
)
