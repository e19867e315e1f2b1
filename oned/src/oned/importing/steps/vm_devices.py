"""Compares imported NICs and disks with those that OneZone would derive, and reports differences.

A NIC's own settings are those in which it overrides its link.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from oned.config.restricted import BANDWIDTH_LIMITS
from oned.importing import bodies
from oned.importing.steps import vm_attributes
from oned.importing.workspace import NO_ACTION, Workspace
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.datastores import backends
from oned.resources.networks import filtering, links, trunks
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms import attributes, domain
from oned.resources.vms.adoption import imported
from oned.resources.vms.contextualization import network_settings
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import (
    nic_filters,
    nic_groups,
    nic_links,
    nic_settings,
    own_links,
    security,
)

Items = Mapping[str, str]
_Notes = Iterator[tuple[str, str]]

_SETTINGS = (*links.LIVE, *BANDWIDTH_LIMITS)
_MARKS = (
    *(nic_links.VERSION, nic_links.OWN_LIMITS, own_links.OWN_LINK, nic_groups.OWN),
    *(nic_filters.INHERITED, nic_settings.INHERITED, trunks.UNTAGGED),
)
"""OneZone's own items in a NIC. They are discarded, since any OpenNebula user could write them."""
_BOOKKEEPING = {*_MARKS, "VROUTER_AR_ID", "VROUTER_NIC_ID", "VROUTER_UNCOUNTED"}
_BOOKKEEPING |= {"NAME", "VOLUME_TYPE", *(backend.volume_item for backend in backends.ALL)}
"""Items that the import adds to NICs and disks without reporting them."""
_NEW_NETWORK = (
    "If it needs other settings than its network's, attach it to a network that has them."
)
_SET_LIMIT = "Set its own limits with 'onevm nic-update'. 0 means no limit."
_NOT_COPIED = "A new NIC or a copy of the VM gets only the network's settings."


def listing(vm: Vm) -> dict[str, list[Items]]:
    """Return the VM's current DISK, NIC and NIC_ALIAS attributes, by attribute name."""
    return {name: [*vm.spec.vectors(name)] for name in ("DISK", "NIC", "NIC_ALIAS")}


def derive_nics(space: Workspace, vm: Vm) -> None:
    """Prepare a VM's NICs, aliases and PCI NICs for updates of their networks.

    Rewrite their link settings in canonical form, and mark their own bandwidth limits and security
    groups. Report each setting that differs from its network's.
    """
    for name in vm_attributes.NICS:
        stored = [dict(device) for device in vm.spec.vectors(name)]
        devices = [{key: nic[key] for key in nic if key not in _MARKS} for nic in stored]
        for nic in devices:
            if not (link := _link(space, nic)):
                continue
            for key in filter(nic.__contains__, _SETTINGS):
                nic[key] = own_links.value(nic, key) or nic[key]
            if limits := _own_limits(nic, link):
                nic.update(nic_links.own_limits(nic, limits))
            notes = list(_differences(nic, link, hardware.section(vm, "NIC_DEFAULT")))
            if name == "NIC":
                notes += [*_bridge_notes(nic, link), *_filter_notes(vm, nic)]
            for problem, action in notes:
                space.note(vm, f"{name} {nic['NIC_ID']} {problem}", action)
        if devices != stored:
            bodies.replace(vm.spec, name, devices)
    networks, groups = space.held(Network), space.held(SecurityGroup)
    nic_groups.store(vm, nic_groups.recognize(vm, networks, groups.get))
    network_settings.recognize(vm, networks)


def _link(space: Workspace, nic: Items) -> Items:
    """Return the link of a NIC's address range, or {} if that is missing or unsupported."""
    if "AR_ID" not in nic or "NETWORK_ID" not in nic:
        return {}
    network = space.held(Network).get(int(nic["NETWORK_ID"]))
    if network is None or network.read_only or not network.find_range(int(nic["AR_ID"])):
        return {}
    return links.of(network, int(nic["AR_ID"]))


def _own_limits(nic: Items, link: Items) -> list[str]:
    """Return the bandwidth limits that a NIC sets to another value than its link."""
    return [key for key in BANDWIDTH_LIMITS if nic.get(key) not in (None, link.get(key))]


def _differences(nic: Items, link: Items, defaults: Items) -> _Notes:
    """Yield (problem, remedy) for the settings that an update of the network keeps or changes.

    The update is simulated with the unchanged ``link``. ``defaults`` is the VM's NIC_DEFAULT.
    """
    if own := own_links.differing(nic, link):
        yield f"keeps its own {_listed(nic, own)} when its network is updated", _NOT_COPIED
    derived = nic_links.relinked(nic, link, defaults, own)
    for key in _SETTINGS:
        if nic.get(key, "") != derived.get(key, ""):
            change = f"has {_listed(nic, [key])}, but {_listed(derived, [key])}"
            action = _SET_LIMIT if key in BANDWIDTH_LIMITS else _NEW_NETWORK
            yield f"{change} after the next update of its network", action
    directions = tuple(nic.get(nic_links.OWN_LIMITS, "").split())
    inherited = [key for key in BANDWIDTH_LIMITS if key in link and nic.get(key) == link[key]]
    if frozen := [key for key in inherited if key.startswith(directions)]:
        problem = f"has its own limit beside {_listed(nic, frozen)}"
        yield f"{problem}, which no longer follows its network", _SET_LIMIT


def _bridge_notes(nic: Items, link: Items) -> _Notes:
    """Yield (problem, remedy) for a NIC's settings that conflict with its driver or its bridge."""
    if fixed := [key for key in ("VN_MAD", "BRIDGE") if nic[key] != link[key]]:
        problem = f"keeps {_listed(nic, fixed)}, while its network has {_listed(link, fixed)}"
        if not nic_links.follows(nic, link):
            problem += ", so changes of VLAN, PHYDEV and MTU skip it"
        yield problem, "Detach it, and attach it again."
    own = own_links.differing(nic, link)
    if not own and nic_links.OWN_LIMITS not in nic:
        return
    valid = checks.given({key: own_links.value(nic, key) for key in (*own, *BANDWIDTH_LIMITS)})
    try:
        links.check({**link, **valid})
    except Failure as failure:
        yield f"has settings that do not work together: {failure.text}", _NEW_NETWORK
        return
    usual = {**link, "NETWORK_ID": nic["NETWORK_ID"]}
    bridge = nic_links.link(usual)
    if shared := [key for key in own if nic_links.link(usual | {key: valid[key]}) != bridge]:
        problem = f"has {_listed(nic, shared)}, but a host uses one value for the whole network"
        yield problem, _NEW_NETWORK


def _filter_notes(vm: Vm, nic: Items) -> _Notes:
    """Yield (problem, remedy) for a NIC's filters that need attention after the move."""
    if name := security.libvirt_filter(nic):
        action = (
            "Every host needs it: see 'virsh nwfilter-list'. New NICs cannot have a FILTER, so"
            " detach this one before you clone the VM or save it as a template."
        )
        yield f"keeps FILTER = {name}", action
    elif nic.get("FILTER"):
        yield f"has {_listed(nic, ['FILTER'])}, which needs an IP and a Linux bridge", NO_ACTION
    if filtering.is_filtered(nic) and not filtering.group_ids(nic):
        # OpenNebula allows all traffic if the item is missing.
        yield "has no SECURITY_GROUPS, so all its traffic is blocked", "Use 'onevm sg-attach'."
    wanted = [key for key in filtering.FILTERS if checks.is_yes(nic, key)]
    if wanted and not filtering.is_filtered(nic):
        problem = f"has {_listed(nic, wanted)}, which driver {filtering.driver_of(nic)} ignores"
        yield problem, "After the move, turn on the filtering of its network."
    for alias in vm.spec.vectors("NIC_ALIAS") if wanted else ():
        if alias.get("PARENT_ID") == nic["NIC_ID"] and not security.shares_segment(alias, nic):
            problem = f"has spoofing filters, which block alias {alias['NIC_ID']}"
            yield f"{problem} of another BRIDGE or VLAN_ID", "Replace the alias with a NIC."


def report_changes(space: Workspace, vm: Vm, originals: Mapping[str, Sequence[Items]]) -> None:
    """Report the items of disks and NICs that the import or the activation adds, changes or drops.

    ``originals`` is the VM's ``listing`` before the import. Also report each disk that the next
    boot would refuse, and more devices than a new VM may have.
    """
    devices = listing(vm)
    for name, most in (("DISK", attributes.DISKS_MAX), ("NIC", attributes.NICS_MAX)):
        if (count := len(devices[name])) > most:
            action = "Detach some before you attach another, clone it or save it as a template."
            space.note(vm, f"It keeps {count} {name}s, but a new VM has {most} at most", action)
    if imported.is_deployed(vm):
        devices["DISK"] = [*imported.bound_disks(vm, space.view)]
    for name, vectors in devices.items():
        for old, new in zip(originals[name], vectors, strict=True):
            differing = {key for key, text in old.items() ^ new.items() if text}
            if keys := sorted(differing - (_BOOKKEEPING - old.keys())):
                number = new.get("DISK_ID" if name == "DISK" else "NIC_ID")
                change = f"{_listed(new, keys)} instead of {_listed(old, keys)}"
                space.note(vm, f"{name} {number} gets {change}")
    for disk in devices["DISK"]:
        try:
            domain.check_disk(vm, disk)
        except Failure as failure:
            action = "Correct it with 'onedb update-body vm' before its next boot."
            space.note(vm, f"DISK {disk['DISK_ID']}: {failure.text}", action)


def derive_router_nic(space: Workspace, router: VirtualRouter, nic: Items) -> dict[str, str]:
    """Return a router's NIC as a request for new VMs, and report the items that they cannot get.

    OpenNebula copies link settings from the range of a floating address. Those that a request may
    not have are removed, since new VMs inherit them from the network.
    """
    link = _link(space, nic)
    place = f"NIC {nic['NIC_ID']}"
    request = dict(nic)
    for key, fault in vm_attributes.request_faults("NIC", nic):
        if key in link and own_links.value(nic, key) == link[key]:
            del request[key]
            space.note(router, f"{place} loses {key}, which its VMs get from the network")
        else:
            problem = f"New VMs cannot get {_listed(nic, [key])} of {place}. {fault.text}"
            space.note(router, problem, _NEW_NETWORK)
    return request


def _listed(items: Items, keys: Iterable[str]) -> str:
    """Return the items ``keys`` as text for a finding, such as "MTU = 1400, no VLAN_ID".

    The value of a storage key, such as CEPH_KEY, is hidden.
    """
    items = {key: "***" if text and key.endswith("_KEY") else text for key, text in items.items()}
    return ", ".join(f"{key} = {items[key]}" if items.get(key) else f"no {key}" for key in keys)
