"""Decides which spoofing filters the NICs of a network get.

By default a NIC is held to its MAC address, and to its IP addresses if the zone leases them all.
"""

from dataclasses import replace

from oned.model.common.former_defaults import FormerDefault
from oned.resources.networks import definitions, drivers, updates
from oned.resources.networks.filtering import FILTERS, IP_FILTER, MAC_FILTER
from oned.resources.networks.first_links import WHOLE
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Range
from oned.template import Template, Vector, types

_METHODS = ("METHOD", "IP6_METHOD")
DECIDING = (*FILTERS, *_METHODS)

SPOOFING = FormerDefault(
    "SPOOFING",
    Network,
    "Its guests may be able to use each other's MAC and IP addresses.",
    lambda call, network: bool(updates.vms_of(call, network)),
)


def named(network: Network, range_id: int) -> dict[str, bool]:
    """Return whether each filter is on that an address range, or else its network, sets.

    The IP filter is never on in a range without IP addresses, where it would drop every packet.
    """
    texts = network.attributes(range_id, FILTERS)
    filters = {key: types.BOOLEAN.read(text, False) for key, text in texts.items()}
    part = network.find_range(range_id)
    return filters | ({IP_FILTER: False} if part and part.type == "ETHER" else {})


def of(network: Network, range_id: int) -> set[str]:
    """Return the filters that an address range gives its NICs, by default or by name."""
    defaults = {MAC_FILTER: True, IP_FILTER: _leases_all(network, range_id)}
    return {key for key, is_on in (defaults | named(network, range_id)).items() if is_on}


def by_range(network: Network) -> dict[int, set[str]]:
    """Return the filters of each address range by its ID, and the network's own under -1."""
    return {oid: of(network, oid) for oid in (WHOLE, *(part.id for part in network.ranges))}


def _leases_all(network: Network, range_id: int) -> bool:
    """Return False if the guests of an address range get IP addresses from somewhere else."""
    part = network.find_range(range_id)
    methods = network.attributes(range_id, _METHODS)
    if "dhcp" in methods.values():
        return False
    if part is None or _has_prefix(part):
        return True
    return methods.get("IP6_METHOD") != "auto" and (part.ip is not None or part.ip6 is not None)


def _has_prefix(part: Range) -> bool:
    """Return True if a range leases SLAAC addresses besides the link-local one."""
    return bool(part.prefixes().keys() - {"IP6_LINK"})


def lost(network: Network, former: Network | None, preset: Template | None) -> dict[int, str]:
    """Return a filter that is now missing, for each address range that lacks one, by range ID.

    The comparison is with the stored network, ``former``, or else with what the network template
    ``preset`` alone would give. A new range needs the filters that all earlier ones have.
    """
    if former is None:
        template = preset or Template()
        count = len(definitions.vectors_of(template))
        former = replace(network, template=template, ranges=list(network.ranges)[:count])
    before = by_range(former)
    usual = set(FILTERS).intersection(*before.values())
    missing = {oid: before.get(oid, usual) - now for oid, now in by_range(network).items()}
    return {oid: min(filters) for oid, filters in missing.items() if filters}


def settings(template: Template) -> set[tuple[str, ...]]:
    """Return what a network template says that may lift a filter, and where, for comparison."""
    keys = (*DECIDING, "TYPE", "VN_MAD", "PHYDEV", "BRIDGE", *drivers.IDS)
    lifting = [it for it in template.vectors("AR") if _may_lift(it)]
    of_ranges = (tuple(part.get(key, "") for key in keys) for part in lifting)
    return {tuple(map(template.get, DECIDING)), *of_ranges}


def _may_lift(part: Vector) -> bool:
    """Return True if an AR attribute decides on filters, or may lease no IP addresses."""
    return not part.get("TYPE", "").upper().startswith("IP4") or any(map(part.get, DECIDING))
