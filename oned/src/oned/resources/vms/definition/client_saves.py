"""Accepts the devices that OpenNebula's ``onevm save`` copies from a VM into a cloned template.

They have items that the server generated or the network gave, many of which are restricted.
"""

from collections.abc import Mapping
from contextlib import suppress

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks, references
from oned.resources.networks.filtering import FILTERS, GROUPS
from oned.resources.networks.model import Network
from oned.resources.vms import attributes
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.network import nic_groups, nic_requests
from oned.resources.vms.storage import disks
from oned.template import Template, Vector

_MARK = "SAVED_TEMPLATE_ID"
_MANAGED = "OPENNEBULA_MANAGED"
_REMOVED_BY_CLIENT = ("BRIDGE", "VLAN_ID")
"""Restricted, but without effect: a NIC has its network's."""


def tidy(call: Call, new: Template, old: Template) -> None:
    """Clean up the updated VM template ``new`` in place, if the update comes from ``onevm save``.

    It does if SAVED_TEMPLATE_ID is set and differs from that in ``old``. DISKs and NICs then lose
    the items that were generated or inherited, NICs get their NETWORK_ID, and OS loses a copied
    UUID. A template with too many NICs is left unchanged. No permission check is bypassed.
    """
    if new.get(_MARK) in ("", old.get(_MARK)) or len(new.vectors("NIC")) > attributes.NICS_MAX:
        return
    devices = new.vectors("DISK")
    originals = old.vectors("DISK")
    new.remove("DISK")
    for at, disk in enumerate(devices):
        items = checks.given(disk, without=disks.DERIVED)
        if at < len(originals) and _MANAGED in originals[at]:
            items.setdefault(_MANAGED, originals[at][_MANAGED])
        new.add("DISK", Vector(items))
    devices = new.vectors("NIC")
    unused = _networks(call, old)
    defaults = new.vector("NIC_DEFAULT") or Vector()
    new.remove("NIC")
    for at, nic in enumerate(devices):
        items = _nic(call, nic, unused, defaults)
        if items.get("NAME") == f"NIC{at}":  # It would be escaped, and its aliases left behind.
            del items["NAME"]
        if INHERITED in items and GROUPS not in items:
            named = {GROUPS: "" if items[INHERITED] == NONE else items[INHERITED]}
            named |= checks.given({nic_groups.OWN: nic.get(nic_groups.OWN, "")})
            groups, lacking = nic_requests.groups(call, at, items | named, defaults)
            if groups[INHERITED]:
                items[INHERITED] = groups[GROUPS] or NONE
            else:  # It follows its network.
                del items[INHERITED]
                items |= checks.given(groups)
            call.warn(*lacking)
        new.add("NIC", Vector(items))
    system = new.vector("OS") or Vector()
    if "UUID" in system and system == old.vector("OS"):  # The saved VM has that UUID.
        new.set("OS", Vector(checks.given(system, without=["UUID"])))


def _networks(call: Call, template: Template) -> list[tuple[Network, Vector]]:
    """Return (network, NIC) for each NIC of a template whose network can be found."""
    pairs = []
    for nic in template.vectors("NIC")[: attributes.NICS_MAX]:
        with suppress(Failure):
            oid = references.find_id(call, Network.KIND, nic, call.caller.uid)
            pairs.append((call.view(Network, oid), nic))
    return pairs


def _nic(
    call: Call, nic: Vector, unused: list[tuple[Network, Vector]], defaults: Mapping[str, str]
) -> dict[str, str]:
    """Return a saved NIC with its NETWORK_ID, and without items from its network or ``defaults``.

    The client names a network without its ID or owner. So the name is first looked up in
    ``unused``, the old template's NICs. A match is removed from that list, and its BRIDGE and
    VLAN_ID, which the client drops, are restored. A NIC that has a NETWORK_ID, or whose network is
    unknown, is copied unchanged.
    """
    if "NETWORK_ID" in nic or "NETWORK" not in nic:
        return dict(nic)
    original: Mapping[str, str] = {}
    if match := next((pair for pair in unused if pair[0].name == nic["NETWORK"]), None):
        unused.remove(match)
        network, original = match
    else:
        try:
            network = call.view(
                Network, references.find_id(call, Network.KIND, nic, call.caller.uid)
            )
        except Failure:
            return dict(nic)
    items = nic_requests.own_items(network, nic, defaults)
    ranges = [address_range.id for address_range in network.ranges]
    for key in FILTERS:
        is_given = any(
            checks.is_yes({key: network.attribute(range_id, key)}, key) for range_id in ranges
        )
        if key not in original and checks.is_yes(items, key) and (is_given or key in defaults):
            del items[key]
    kept = {key: original[key] for key in _REMOVED_BY_CLIENT if key in original}
    return items | kept | {"NETWORK_ID": str(network.oid)}
