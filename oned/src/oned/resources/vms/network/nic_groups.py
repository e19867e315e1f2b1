"""Decides which security groups a NIC has: those that it names, and those that it inherits.

A NIC *follows* its network if it has the item OWN_SECURITY_GROUPS. It then has those groups, and
whichever its network gives. Any other NIC keeps its list: it has replaced or detached the network's
groups.
"""

from collections.abc import Callable, Mapping

from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck, needs
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import filtering, groups, links
from oned.resources.networks.filtering import DEFAULT, GROUPS
from oned.resources.networks.model import Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.model import Vm
from oned.template import Vector, types

Items = Mapping[str, str]

OWN = "OWN_SECURITY_GROUPS"
_WITH_GROUPS = ("NIC", "NIC_ALIAS")


def resolved(call: Call, network: Network, nic: Items, given: Items) -> dict[str, str]:
    """Return a copy of a newly leased NIC with all its security groups.

    INHERITED_SECURITY_GROUPS, if set, replaces the network's groups. ``given`` is the NIC as the
    user wrote it, without NIC_DEFAULT.

    Raises:
        Failure: the caller may not use a group that the NIC names, or no host would enforce it.
    """
    items = checks.given(nic, without=(INHERITED,))
    own = filtering.group_ids(given if INHERITED in given else nic)
    if instead := nic.get(INHERITED):
        own |= groups.existing(call, filtering.group_ids({GROUPS: instead}))
    offered = _inherited(call, network, nic, set())
    with checks.about(GROUPS):
        for oid in sorted(own):
            call.authorize(*rights(call, network, nic, oid))
    ids = own if instead else own | _inherited(call, network, nic, own)
    if call.has(Level.SAFE_DEFAULTS):
        items |= _enforcing(network, nic, ids - {DEFAULT}, offered)
    if "PCI_ID" not in nic and "PARENT" not in nic:
        warn_if_mute(call, {**links.of(network, _range_id(nic)), **items}, ids)
    return items | _items(call, ids, None if instead else own, offered)


def _enforcing(network: Network, nic: Items, named: set[int], offered: set[int]) -> dict[str, str]:
    """Return the items with which hosts enforce the groups ``named`` for a new NIC, or refuse.

    On a network with the former default UNFILTERED, only a NIC that names groups itself is
    filtered. ``offered`` are the network's groups.
    """
    link = links.of(network, _range_id(nic))
    if "PCI_ID" in nic:
        if named and filtering.is_filtered(link):
            raise action_error(
                f"Hosts cannot enforce security groups {filtering.listed(named)} of network"
                f" {network.oid} for a PCI device. Use a network that names none",
                attribute="NETWORK_ID",
            )
    elif named - offered and not filtering.is_filtered(link):
        if (switch := filtering.switch_of(link)) in link:
            raise filtering.unenforced(link, network.oid)
        return {switch: "YES"}
    return {}


def rights(call: Call, network: Network | None, nic: Items, oid: int) -> list[AccessCheck]:
    """Return what naming the group ``oid`` needs: USE, unless the NIC's network lists it.

    Raises ``Failure`` if the group does not exist.
    """
    group = call.view(SecurityGroup, oid)
    if network and oid in groups.listed(network, _range_id(nic)):
        return []
    return [needs(Right.USE, group, SecurityGroup.KIND)]


def toggled(call: Call, nic: Items, oid: int, *, attaches: bool) -> dict[str, str] | None:
    """Return the items that change when the group ``oid`` is attached to a NIC, or detached.

    The first own group replaces an implied ``default``, which returns when the last one leaves.
    Attaching an implied ``default`` makes it an own group, so that it stays.
    Detaching an inherited group ends the following, and having the network's groups again resumes
    it. Returns None if the NIC already has the group, or lacks the one to detach.
    """
    ids = filtering.group_ids(nic)
    own = own_ids(nic)
    network = network_of(call, nic)
    offered = _inherited(call, network, nic, set()) if network else ids
    if attaches and oid == DEFAULT and is_replaceable(call, nic):
        return {OWN: _text({DEFAULT})}
    if attaches == (oid in ids):
        # OpenNebula's clients replace default in two calls: they attach a group, and detach it.
        is_replaced = own and not attaches and oid == DEFAULT and oid in offered
        return {OWN: ""} if is_replaced else None
    if network is None:
        return {GROUPS: filtering.listed(ids ^ {oid}), OWN: ""}
    if own is not None and (attaches or oid not in _inherited(call, network, nic, own)):
        own ^= {oid}
        ids = own | _inherited(call, network, nic, own)
    else:
        ids ^= {oid}
        own = set() if ids == offered else None
    return dict.fromkeys((INHERITED, OWN), "") | _items(call, ids, own, offered)


def is_replaceable(call: Call, nic: Items) -> bool:
    """Return True if a NIC has only an implied ``default``, which its first own group replaces."""
    network = network_of(call, nic)
    if network is None or own_ids(nic) != set() or DEFAULT not in filtering.group_ids(nic):
        return False
    return DEFAULT not in _inherited(call, network, nic, {DEFAULT})


def follow(call: Call, vm: Vm, network: Network) -> dict[str, list[Vector]]:
    """Return the VM's NICs and aliases with the network's current groups, by attribute name.

    An attribute that would not change is left out. The VM is not modified.
    """

    def updated(nic: Vector) -> Vector:
        """Return the NIC with the network's groups, if it follows this network."""
        own = own_ids(nic)
        if own is None or nic.get("NETWORK_ID") != str(network.oid):
            return nic
        ids = own | _inherited(call, network, nic, own)
        if ids == filtering.group_ids(nic) or not network.find_range(_range_id(nic)):
            return nic
        items = _items(call, ids, own, _inherited(call, network, nic, set()))
        return Vector(checks.given({**nic, INHERITED: "", **items}))

    devices = {name: [*map(updated, vm.spec.vectors(name))] for name in _WITH_GROUPS}
    return {name: nics for name, nics in devices.items() if nics != vm.spec.vectors(name)}


def recognize(
    vm: Vm, networks: Mapping[int, Network], exists: Callable[[int], object]
) -> dict[str, list[Vector]]:
    """Return the NICs and aliases of a VM from before the level, marked if they follow a network.

    They do if they have all its groups. No NIC gains or loses a group. The result has the form of
    ``follow``'s. ``networks`` has the VM's networks by ID, and ``exists`` is true for the IDs of
    security groups.
    """

    def marked(nic: Vector) -> Vector:
        """Return the NIC with OWN_SECURITY_GROUPS, if it has all of its network's groups."""
        network = networks.get(types.Integer().read(nic.get("NETWORK_ID", ""), -1))
        if network is None or OWN in nic or "AR_ID" not in nic:
            return nic
        ids = filtering.group_ids(nic)
        listed = set(filter(exists, groups.listed(network, _range_id(nic))))
        return Vector.stored({**nic, OWN: _text(ids - listed)}) if ids >= listed else nic

    devices = {name: [*map(marked, vm.spec.vectors(name))] for name in _WITH_GROUPS}
    return {name: nics for name, nics in devices.items() if nics != vm.spec.vectors(name)}


def store(vm: Vm, devices: Mapping[str, list[Vector]]) -> None:
    """Replace the VM's NICs and aliases by a result of ``follow`` or ``recognize``."""
    for name, nics in devices.items():
        vm.spec.remove(name)
        for nic in nics:
            vm.spec.add(name, nic)


def own_ids(nic: Items) -> set[int] | None:
    """Return the groups that a NIC names itself, or None if it does not follow its network."""
    if OWN not in nic:
        return None
    return filtering.group_ids({GROUPS: nic[OWN]}) & filtering.group_ids(nic)


def network_of(call: Call, nic: Items) -> Network | None:
    """Return a NIC's network, or None if it has none."""
    return call.peek(Network, types.Integer().read(nic.get("NETWORK_ID", ""), -1))


def warn_if_mute(call: Call, nic: Items, ids: set[int]) -> None:
    """Warn the caller if a filtered NIC has the groups ``ids``, and none has an outbound rule."""
    templates = (group.template for oid in sorted(ids) if (group := call.peek(SecurityGroup, oid)))
    if ids and filtering.is_filtered(nic) and not any(map(rules.has_outbound, templates)):
        call.warn(
            f"NIC {nic['NIC_ID']} can only answer: no rule of its security groups"
            f" ({filtering.listed(ids)}) is OUTBOUND, so the guest reaches nothing, not even DNS."
        )


def _inherited(call: Call, network: Network, nic: Items, own: set[int]) -> set[int]:
    """Return the groups that a NIC with the groups ``own`` inherits, without deleted ones."""
    return groups.inherited(call, network, _range_id(nic), own)


def _items(call: Call, ids: set[int], own: set[int] | None, offered: set[int]) -> dict[str, str]:
    """Return the items of a NIC that has the groups ``ids``, and follows unless ``own`` is None.

    Groups that differ from the network's (``offered``) are repeated as INHERITED_SECURITY_GROUPS,
    because OpenNebula's ``onevm save`` drops SECURITY_GROUPS from a NIC.
    """
    items = {GROUPS: filtering.listed(ids)}
    if ids != offered:
        items[INHERITED] = _text(ids)
    if own is not None and call.has(Level.SAFE_DEFAULTS):
        items[OWN] = _text(own)
    return items


def _text(ids: set[int]) -> str:
    """Return a list of IDs, or NONE, because a NIC stores no empty item."""
    return filtering.listed(ids) or NONE


def _range_id(nic: Items) -> int:
    """Return the ID of the NIC's address range, or -1 if it has none."""
    return types.Integer().read(nic.get("AR_ID", ""), -1)
