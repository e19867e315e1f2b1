"""Keeps other tenants out of a tenant's network: out of the object, and out of its VLAN.

A network gets EXPLICIT_ACCESS = YES when a tenant comes to own it, or when it is shared with a
tenant's group alone, unless it has a value. A link is exclusive if no other user's network can
reach the guests on it.
"""

from collections.abc import Iterable
from functools import partial

from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.calls.slices import QUERY, Steps
from oned.model.common.ownership import CHMODDED, CHOWNED
from oned.model.tables.levels import Level
from oned.resources.networks import bridges, drivers, links, spoofing, vlan_ids
from oned.resources.networks.attributes import EXPLICIT_ACCESS
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH
from oned.resources.networks.filtering import IP_FILTER
from oned.resources.networks.links import Link
from oned.resources.networks.model import Network
from oned.template import Template


def is_tenant(call: Call, uid: int) -> bool:
    """Return True if user ``uid`` exists, and is no administrator."""
    user = call.peek(User, uid) if uid != ONEADMIN else None
    return user is not None and ONEADMIN not in user.groups


def close(call: Call, network: Network) -> bool:
    """Set EXPLICIT_ACCESS in a tenant's network that lacks it. Return True if that changed it."""
    if is_due := _is_unsaid(network) and is_tenant(call, network.uid):
        network.template.set(EXPLICIT_ACCESS, "YES")
    return is_due


@CHMODDED.of(Network)
def close_for_group(draft: Draft, network: Network) -> None:
    """Close a network that has just come to be shared with a tenant's group alone, and say so.

    One that was so shared before stays open, because other groups may depend on it.
    """
    if not (_is_unsaid(network) and _is_for_group(network)):
        return
    former = Network.load(draft.call.reader, network.oid)
    if former is None or former.gid != network.gid or not _is_for_group(former):
        network.template.set(EXPLICIT_ACCESS, "YES")
        draft.call.warn(
            f"The network is now closed to groups other than {network.gname}. Their VMs keep their"
            f" addresses. To open it, set {EXPLICIT_ACCESS} = NO"
        )


def _is_unsaid(network: Network) -> bool:
    """Return True if a network is no reservation, and has no value for EXPLICIT_ACCESS."""
    return not (network.is_reservation or network.template.get(EXPLICIT_ACCESS))


def _has_tenant_group(network: Network) -> bool:
    """Return True unless the network's group is oneadmin, or users, which every new user gets."""
    return network.gid not in (ONEADMIN, USERS_GROUP)


def _is_for_group(network: Network) -> bool:
    """Return True if the permissions let a tenant's group use the network, and not everybody."""
    mode = network.permissions
    return _has_tenant_group(network) and mode.group(Right.USE) and not mode.other(Right.USE)


@CHOWNED.of(Network)
def _close_given(draft: Draft, network: Network) -> None:
    """Close a network that was given to a tenant, or to a tenant's group that may use it.

    If the group may not, closing would lock it out too, so the caller is only told.
    """
    close(draft.call, network)
    close_for_group(draft, network)
    if _is_unsaid(network) and _has_tenant_group(network) and not _is_for_group(network):
        draft.call.warn(
            f"The network stays open to other groups. To keep it for {network.gname}:"
            f" onevnet chmod {network.oid} 640"
        )


def _close_stored(draft: Draft, oid: int) -> None:
    """Close the stored network ``oid`` if a tenant owns it."""
    network = Network.load(draft.call.reader, oid)
    if network and close(draft.call, network):
        draft.update(network)


_CLOSING = DataMigration("tenant-networks", Network.KIND.rows, _close_stored, Level.SAFE_DEFAULTS)


def authorize_lease(call: Call, network: Network) -> None:
    """Refuse a caller who may not take addresses of a network, which must be in the draft.

    A tenant's network that the migration has yet to close is closed first.
    """
    if network.uid != ONEADMIN and not _CLOSING.is_done(call):
        close(call, network)
    call.authorize(needs(Right.USE, network, Network.KIND))


def is_exclusive(call: Call, network: Network, link: Link) -> bool:
    """Return True if a link has a VLAN or VXLAN, or a host-only bridge, for one owner's networks.

    Those whom the owner admits, also by a reservation, do not count.
    """
    if network.is_reservation or "VLAN_TAGGED_ID" in link:
        return False
    if not (ids := _outer_ids(link)):
        return link["BRIDGE"] == f"onebr{network.oid}" and "PHYDEV" not in link
    others = _claimants(call, ids) - {network.oid}
    return all(
        network.uid == other.uid or network.oid == other.parent_id
        for other in map(partial(call.view, Network), others)
    )


def check(call: Call, network: Network, preset: Template | None = None) -> None:
    """Refuse a tenant's new or changed network if it would expose the guests of other users.

    Spoofing filters may be lifted only on exclusive links. ``preset`` is the administrator's
    network template from which a new network comes.
    """
    if call.caller.is_admin:
        return
    former = Network.load(call.reader, network.oid)
    by_range = links.by_range(network)
    for range_id, key in spoofing.lost(network, former, preset).items():
        if not is_exclusive(call, network, by_range[range_id]):
            also = ", even by an ETHER range or a METHOD" if key == IP_FILTER else ""
            raise unauthorized(
                call.caller.uid,
                f"Only group oneadmin may turn {key} off{also}, unless the network has a VLAN or"
                " VXLAN of its own",
                attribute=key,
            )
    known = {_place(link) for link in links.by_range(former).values()} if former else set()
    added = {_place(link): link for link in by_range.values() if _place(link) not in known}
    if not network.is_reservation and any(map(_is_tagged, added.values())):
        _keep_apart(call, network, list(added.values()))


def _place(link: Link) -> tuple[str, ...]:
    """Return the settings of a link that decide which other links it meets."""
    return tuple(link.get(key, "") for key in ("VN_MAD", "BRIDGE", "VLAN_TAGGED_ID", *drivers.IDS))


def _keep_apart(call: Call, network: Network, added: list[Link]) -> None:
    """Refuse the new links of a tenant's network if they would join another owner's network.

    They may share the VLAN or VXLAN of an administrator's, but not be bridged with a different one.
    """
    on_bridge = bridges.networks(call)
    others = {oid for link in added for oid in on_bridge.get(link["BRIDGE"], ())}
    others |= _claimants(call, {number for link in added for number in _outer_ids(link)})

    def compare(own: Call) -> Steps[None]:
        """Raise ``Failure`` for the first of the other networks that must stay apart."""
        for oid in sorted(others - {network.oid}):
            other = Network.load(own.reader, oid)
            yield QUERY * (4 + len(other.ranges) * len(added) if other else 1)
            if other is None or other.uid == network.uid or other.is_reservation or other.read_only:
                continue
            theirs = links.by_range(other).values()
            met = [(a, b) for a in added for b in theirs if _meet(a, b)]
            if met and (is_tenant(own, other.uid) or any(_wire(a) != _wire(b) for a, b in met)):
                raise unauthorized(
                    call.caller.uid,
                    f"The network would be connected to virtual network {oid} of another user."
                    " Its template needs AUTOMATIC_VLAN_ID = YES and, on Linux bridges, no BRIDGE",
                    attribute="VLAN_ID",
                )

    call.sliced(("tenancy", *map(_place, added)), compare, is_exclusive=True)


def _claimants(call: Call, ids: Iterable[int]) -> set[int]:
    """Return the IDs of the networks that have one of these VLAN or VXLAN IDs."""
    found = (vlan_ids.CLAIMS.find(call.reader, vlan_id=number) for number in ids)
    return {claim.network_id for claims in found for claim in claims}


def _wire(link: Link) -> tuple[str, str]:
    """Return the kind and ID of a link's VLAN or VXLAN device; both are empty without one."""
    driver = DRIVERS[link["VN_MAD"]]
    return driver.uplink, link.get(driver.uplink_id, "")


def _outer_ids(link: Link) -> set[int]:
    """Return the ID that separates a link's traffic between hosts, if it has one, as a set."""
    driver = DRIVERS[link["VN_MAD"]]
    text = link.get(driver.uplink_id or "VLAN_ID", "") if driver.ids else ""
    return {int(text)} if text else set()


def _is_tagged(link: Link) -> bool:
    """Return True if a link has a VLAN or VXLAN, or is a trunk."""
    return bool(_outer_ids(link)) or "VLAN_TAGGED_ID" in link


def _vlans(link: Link) -> set[int]:
    """Return the VLANs of a link's ports on Open vSwitch. Untagged traffic is VLAN 0."""
    trunks = drivers.TRUNKS.read(link.get("VLAN_TAGGED_ID", ""), ())
    return set[int]().union(*trunks, [int(link["VLAN_ID"])] if "VLAN_ID" in link else ()) or {0}


def _meet(one: Link, other: Link) -> bool:
    """Return True if two links share traffic, although one of them has a VLAN or VXLAN."""
    if not (_is_tagged(one) or _is_tagged(other)):
        return False
    if one["BRIDGE"] != other["BRIDGE"]:
        return bool(_outer_ids(one) & _outer_ids(other))
    return one["BRIDGE_TYPE"] != OPEN_VSWITCH or bool(_vlans(one) & _vlans(other))
