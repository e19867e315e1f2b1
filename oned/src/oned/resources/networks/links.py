"""Validates and completes a network's links.

Each address range may override the network's link.
"""

from collections.abc import Iterable, Mapping

from oned.agent.protocol.links import ETHERNET_MTU
from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, not_supported, unauthorized
from oned.model.common import checks, former_defaults
from oned.model.tables.levels import Level
from oned.resources.networks import (
    attributes,
    bandwidth,
    bridges,
    drivers,
    filtering,
    first_links,
    groups,
    guest_settings,
    spoofing,
    updates,
    vlan_ids,
)
from oned.resources.networks.drivers import BRIDGE_FILTERING, DRIVERS, OPEN_VSWITCH, OVS_FILTERING
from oned.resources.networks.first_links import WHOLE
from oned.resources.networks.model import Network, check_size
from oned.template import Template, warnings

Link = Mapping[str, str]

FIXED = ("VN_MAD", "BRIDGE", "BRIDGE_TYPE")
"""A NIC keeps these when its network changes."""
LIVE = ("PHYDEV", *(it for it in drivers.INHERITED if it not in (*FIXED, *BANDWIDTH_LIMITS)))
"""These follow the network, as the bandwidth limits do."""


def of(network: Network, range_id: int) -> dict[str, str]:
    """Return the attributes that a NIC gets from an address range, in canonical form."""
    link = _of_network(network)
    part = network.find_range(range_id)
    return _overridden(network, link, range_id, part.attributes) if part else link


def _of_network(network: Network) -> dict[str, str]:
    """Return the network's own link in canonical form, without the overrides of any range."""
    values = network.template.pick(drivers.INHERITED)
    values |= {"VN_MAD": network.vn_mad, "BRIDGE": network.bridge, "PHYDEV": network.phydev}
    return _canonical(values | {"VLAN_ID": network.vlan_id, "OUTER_VLAN_ID": network.outer_vlan_id})


def _overridden(network: Network, whole: Link, range_id: int, given: Link) -> dict[str, str]:
    """Return a range's link: the network's (``whole``), overridden by its attributes ``given``.

    A range with another uplink gets its own bridge, unless it names one.
    """
    own = _canonical({it: given.get(it, "") for it in ("BRIDGE", "PHYDEV", *drivers.IN_RANGE)})
    link = {**whole, **own}
    driver = DRIVERS[link["VN_MAD"]]
    if driver.uplink and "BRIDGE" not in own and _uplink(link) != _uplink(whole):
        link["BRIDGE"] = f"onebr{network.oid}.{range_id}"  # one bridge would join the two VLANs
    return link | {"BRIDGE_TYPE": driver.bridge_type}


def _canonical(values: Link) -> dict[str, str]:
    """Return network attributes in canonical form, without the empty ones."""
    return checks.given(attributes.NETWORK.canonical(checks.given(values)))


def _uplink(link: Link) -> tuple[str, ...]:
    """Return what identifies a link's uplink: its kind, physical device and VLAN or VXLAN ID."""
    driver = DRIVERS[link["VN_MAD"]]
    return driver.uplink, link.get("PHYDEV", ""), link.get(driver.uplink_id, "")


def by_range(network: Network) -> dict[int, dict[str, str]]:
    """Return each address range's link by its ID, and the network's own under -1."""
    whole = _of_network(network)
    links = {it.id: _overridden(network, whole, it.id, it.attributes) for it in network.ranges}
    return {WHOLE: whole, **links}


def inherit(reservation: Network, parent: Network) -> None:
    """Copy the parent network's driver, bridge, device and VLAN IDs to a reservation."""
    reservation.vn_mad = parent.vn_mad
    reservation.bridge = parent.bridge
    reservation.bridge_type = parent.bridge_type
    reservation.phydev = parent.phydev
    reservation.vlan_id = parent.vlan_id
    reservation.outer_vlan_id = parent.outer_vlan_id
    for name, value in (("VLAN_ID", parent.vlan_id), ("OUTER_VLAN_ID", parent.outer_vlan_id)):
        if value:
            reservation.template.set(name, value)


def apply(draft: Draft, network: Network, preset: Template | None = None) -> None:
    """Set and validate the driver, bridge, VLAN IDs and filtering of a new or changed network.

    Also claims the VLAN IDs, and marks the network's VMs for an update if needed. Each attribute
    must have been validated already. ``preset`` is an administrator's network template, whose VLAN
    IDs need no rule in the caller's groups.
    """
    call = draft.call
    template = network.template
    former = Network.load(call.reader, network.oid)
    _set_driver(network)
    vlan_ids.assign(draft, network, former, preset)
    network.bridge = _canonical({"BRIDGE": template.get("BRIDGE")}).get("BRIDGE", network.bridge)
    network.bridge = network.bridge or _default_bridge(call, network)
    template.set("BRIDGE", network.bridge)
    before = by_range(former) if former else {}
    _set_filtering(call, network, former, preset)
    if groups.JOINED.has_ended(former, network):
        groups.drop_joined(call, network)
    for check_groups in groups.CHECKS:
        check_groups(call, network, former, preset or Template())
    check_size(network)
    links = by_range(network)
    for link in links.values():
        check(link)
        if any(0 in span for span in drivers.TRUNKS.read(link.get("VLAN_TAGGED_ID", ""), ())):
            call.require(Level.SAFE_DEFAULTS, "VLAN_TAGGED_ID with 0")
    if not network.is_reservation:
        offered: list[checks.Values] = [preset, *preset.vectors("AR")] if preset else []
        shared = [link for link in links.values() if _may_share_bridge(link)]
        check_mtu(call, shared, [*before.values(), *offered])
    _warn(network, links)
    if former:
        _update_vms(draft, network, former, before, links)
    vlan_ids.claim(draft, network, links.values())


def _set_driver(network: Network) -> None:
    """Set ``vn_mad``, ``phydev`` and ``bridge_type`` from the network's template.

    Writes BRIDGE_TYPE and PHYDEV back to the template. Refuses a missing VN_MAD, or a new
    BRIDGE_TYPE that does not suit the driver.
    """
    template = network.template
    link = _canonical({name: template.get(name) for name in ("VN_MAD", "PHYDEV", "BRIDGE_TYPE")})
    if "VN_MAD" not in link:
        raise internal_error("No VN_MAD in template for Virtual Network.", attribute="VN_MAD")
    wanted = DRIVERS[link["VN_MAD"]].bridge_type
    if link.get("BRIDGE_TYPE", wanted) not in (wanted, network.bridge_type):
        raise internal_error(
            f"BRIDGE_TYPE must be {wanted} for driver {link['VN_MAD']}", attribute="BRIDGE_TYPE"
        )
    network.vn_mad = link["VN_MAD"]
    network.phydev = link.get("PHYDEV", "")
    network.bridge_type = wanted
    template.set("BRIDGE_TYPE", wanted)
    template.set("PHYDEV", network.phydev)


def _set_filtering(
    call: Call, network: Network, former: Network | None, preset: Template | None
) -> None:
    """Give BRIDGE_FILTERING and OVS_FILTERING defaults in the template, and authorize their values.

    The default is the value of the stored network ``former``. Without one it is YES, unless the
    network has the former default UNFILTERED. A non-administrator must keep the value in
    ``preset``, the administrator's network template, or without one the default.
    """
    template = network.template
    used = set(map(filtering.switch_of, by_range(network).values()))
    was_used = set(map(filtering.switch_of, by_range(former).values())) if former else set()
    if groups.UNFILTERED.has_ended(former, network) and network.bridge_type != OPEN_VSWITCH:
        used.add(BRIDGE_FILTERING)  # NICs keep the driver bridge when their network gets fw.
    if not call.has(Level.SAFE_DEFAULTS):
        used.discard(BRIDGE_FILTERING)
    due = used - was_used if groups.UNFILTERED.applies(call, network) else used
    for key in drivers.SWITCHES:
        stored = _of_network(former).get(key, "") if former else ""
        usual = stored or ("YES" if key in due else "")
        if not template.get(key) and usual:
            template.set(key, usual)
        is_on = checks.is_yes(template, key)
        allowed = checks.is_yes(preset or Template(), key, default=usual == "YES")
        if is_on != allowed and not call.caller.is_admin:
            raise unauthorized(call.caller.uid, f"Only group oneadmin may set {key}", attribute=key)
        if template.get(key) and not stored and not groups.unset_switches(network):
            former_defaults.drop(network, groups.UNFILTERED)
    was_on = former and checks.is_yes(former.template, BRIDGE_FILTERING)
    if checks.is_yes(template, BRIDGE_FILTERING) and not was_on:
        call.require(Level.SAFE_DEFAULTS, BRIDGE_FILTERING)


def _default_bridge(call: Call, network: Network) -> str:
    """Return a bridge name for a network that names none. Refuse the driver ``dummy``.

    It is ``onebr.<VLAN>`` for an explicit VLAN ID, unless another uplink uses that bridge.
    Otherwise it is ``onebr<network ID>``.
    """
    if network.vn_mad == "dummy":
        raise internal_error(
            "BRIDGE is mandatory for driver dummy",
            attribute="BRIDGE",
            reason="A network that is set up by hand needs the name of its bridge",
        )
    if network.vlan_id and not network.vlan_id_automatic:
        name = f"onebr.{network.vlan_id}"
        # A network keeps its bridge when its ID changes, and other drivers have the same IDs.
        on_bridge = Network.load_all(call.reader, bridges.networks(call).get(name, ())[:1])
        others = map(_of_network, on_bridge)
        if all(_uplink(other) == _uplink(_of_network(network)) for other in others):
            return name
    return f"onebr{network.oid}"


def check(link: Link) -> None:
    """Refuse a link that its driver cannot create."""
    name = link["VN_MAD"]
    driver = DRIVERS[link["VN_MAD"]]
    if driver.uplink and "PHYDEV" not in link:
        raise internal_error(f"PHYDEV is mandatory for driver {name}", attribute="PHYDEV")
    if driver.uplink and driver.uplink_id not in link:
        other = "AUTOMATIC_VLAN_ID" if driver.uplink_id == "VLAN_ID" else "AUTOMATIC"
        raise internal_error(
            f"{driver.uplink_id} (or {other}) is mandatory for driver {name}",
            attribute=driver.uplink_id,
        )
    for key, most in driver.ids.items():
        if int(link.get(key, 0)) > most:
            raise internal_error(
                f"{key} must be an integer from 1 to {most} for driver {name}",
                attribute=key,
                reason=f"The ID must be from 1 to {most} for driver {name}",
            )
    for key in drivers.VLAN_LISTS:
        if key in link and driver.bridge_type != OPEN_VSWITCH and name != "dummy":
            raise not_supported(f"{key} without Open vSwitch", attribute=key)
    if "CVLANS" in link and ("VLAN_ID" not in link or "VLAN_TAGGED_ID" in link):
        raise internal_error(
            "CVLANS needs a VLAN_ID, and cannot be combined with VLAN_TAGGED_ID", attribute="CVLANS"
        )
    bandwidth.check(link)


def check_mtu(call: Call, new: Iterable[checks.Values], allowed: Iterable[checks.Values]) -> None:
    """Refuse a non-administrator's ``new`` MTU that exceeds both 1500 and all ``allowed`` ones.

    Other networks, or the host, may use the same bridge.
    """
    if not call.caller.is_admin and _highest_mtu(new) > (most := _highest_mtu(allowed)):
        raise unauthorized(
            call.caller.uid, f"Only group oneadmin may raise the MTU above {most}", attribute="MTU"
        )


def _highest_mtu(parts: Iterable[checks.Values]) -> int:
    """Return the highest MTU in ``parts``, but at least Ethernet's default."""
    mtus = (_canonical({"MTU": each.get("MTU", "")}).get("MTU", 0) for each in parts)
    return max((ETHERNET_MTU, *map(int, mtus)))


def _may_share_bridge(link: Link) -> bool:
    """Return True if the driver configures a bridge that is not dedicated to one VLAN."""
    driver = DRIVERS[link["VN_MAD"]]
    return link["VN_MAD"] != "dummy" and (not driver.uplink or driver.bridge_type == OPEN_VSWITCH)


def _warn(network: Network, links: Mapping[int, Link]) -> None:
    """Refresh the warnings in the network's template about ineffective or suspect attributes."""
    template = network.template
    unused = {
        f"Driver {link['VN_MAD']} does not tag traffic with {key}."
        for link in links.values()
        for key in drivers.IDS
        if key in link and key not in DRIVERS[link["VN_MAD"]].ids
    }
    if filtering.is_wanted(template) or any(
        filtering.is_wanted(it.attributes) for it in network.ranges
    ):
        unused.update(
            f"Driver {filtering.driver_of(link)} applies no security groups or spoofing filters."
            for link in links.values()
            if not filtering.is_filtered(link)
        )
    unused.update(
        f"{filtering.IP_FILTER} does not apply to range {it.id}, which leases no IP addresses."
        for it in network.ranges
        if it.type == "ETHER"
        and checks.is_yes(network.attributes(it.id, filtering.FILTERS), filtering.IP_FILTER)
    )
    if template.get(OVS_FILTERING) and not any(map(filtering.is_on_switch, links.values())):
        unused.add(f"{OVS_FILTERING} has no effect without Open vSwitch.")
    is_off = template.get(BRIDGE_FILTERING) and not checks.is_yes(template, BRIDGE_FILTERING)
    if is_off and BRIDGE_FILTERING not in map(filtering.switch_of, links.values()):
        unused.add(f"{BRIDGE_FILTERING} has no effect without the driver bridge or dummy.")
    checks.refresh_warnings(attributes.NETWORK, template)
    items = sorted({item for each in network.ranges for item in each.attributes.items()})
    of_ranges = (
        f"AR: {it}" for key, text in items for it in attributes.RANGE.warnings({key: text})
    )
    checks.warn(template, *sorted(unused), *warnings.joined((), of_ranges))


def _update_vms(
    draft: Draft,
    network: Network,
    former: Network,
    before: Mapping[int, Link],
    after: Mapping[int, Link],
) -> None:
    """Mark the network's VMs as outdated if a setting has changed that applies to existing NICs.

    ``former`` is the stored network, and ``before`` and ``after`` are the links by range ID.
    Refuses a change to an incompatible driver while the network has VMs.
    """
    pairs = [(before[key], after[key]) for key in after if key in before]
    for old, new in pairs:
        if not DRIVERS[old["VN_MAD"]].is_compatible(DRIVERS[new["VN_MAD"]]):
            if updates.vms_of(draft.call, network):
                raise internal_error(
                    f"VN_MAD cannot change from {old['VN_MAD']} to {new['VN_MAD']} while VMs use"
                    " the network",
                    attribute="VN_MAD",
                )
            break
    keys = (*LIVE, *BANDWIDTH_LIMITS)
    is_relinked = any(old.get(key) != new.get(key) for old, new in pairs for key in keys)
    is_refiltered = _is_refiltered(draft.call, former, network)
    has_ended = former_defaults.kept(former) != former_defaults.kept(network)
    if is_relinked or is_refiltered or has_ended:
        first_links.record(draft, network, before)
        updates.begin(draft, network)
    elif draft.call.has(Level.SAFE_DEFAULTS):
        had, has = groups.by_range(former), groups.by_range(network)
        is_regrouped = any(had[key] != has[key] for key in had.keys() & has.keys())
        if is_regrouped or any(
            guest_settings.of(former, key, before[key]) != guest_settings.of(network, key, link)
            for key, link in after.items()
            if key in before
        ):
            updates.regroup(draft, network)


def _is_refiltered(call: Call, former: Network, network: Network) -> bool:
    """Return True if NICs are to get other spoofing filters. Warn if they must keep theirs."""
    had, has = map(spoofing.by_range, (former, network))
    if all(had[key] == has[key] for key in had.keys() & has.keys()):
        return False
    is_kept = spoofing.SPOOFING.applies(call, network)
    if is_kept and updates.vms_of(call, network):
        call.warn("Existing NICs keep their spoofing filters while FORMER_DEFAULTS lists SPOOFING")
    return not is_kept
