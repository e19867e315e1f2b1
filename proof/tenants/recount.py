"""Recounts quotas, leases, VLAN IDs and references from XML, with none of the server's code."""

from collections import Counter
from collections.abc import Collection, Iterator
from decimal import Decimal
from typing import Any

from proof.tenants.census import Census, Element, number, numbers

_RUNNING = (1, 2, 3, 10, 11)
_ON_HOST = (3, 5, 8)
_APP_LOCKED = 2
_BACKUP = 6
_VM_METRICS = [prefix + name for prefix in ("", "RUNNING_") for name in ("VMS", "CPU", "MEMORY")]
_METRICS = {"VM": _VM_METRICS, "NETWORK": ["LEASES"], "IMAGE": ["RVMS"], "DATASTORE": ["IMAGES"]}

LINKS = (
    ("vm", "TEMPLATE/DISK/IMAGE_ID", "image", "VMS/ID"),
    ("vm", "TEMPLATE/VROUTER_ID", "vrouter", "VMS/ID"),
    ("vm", "TEMPLATE/VMGROUP/VMGROUP_ID", "vmgroup", "ROLES/ROLE/VMS"),
    ("vm", "TEMPLATE/*[NIC_ID]/NETWORK_ID", "vn", "{status}_VMS/ID"),
    ("vm", "TEMPLATE/NIC/SECURITY_GROUPS", "secgroup", "{status}_VMS/ID"),
    ("vrouter", "TEMPLATE/NIC/NETWORK_ID", "vn", "VROUTERS/ID"),
    ("vm", "BACKUPS/BACKUP_IDS/ID", "image", ""),
    ("vm", "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID", "backupjob", ""),
    ("image", "DATASTORE_ID", "datastore", "IMAGES/ID"),
    ("marketapp", "MARKETPLACE_ID", "market", "MARKETPLACEAPPS/ID"),
    ("host", "CLUSTER_ID", "cluster", "HOSTS/ID"),
    ("vn", "CLUSTERS/ID", "cluster", "VNETS/ID"),
    ("datastore", "CLUSTERS/ID", "cluster", "DATASTORES/ID"),
    ("user", "GROUPS/ID", "group", "USERS/ID"),
    ("vn", "PARENT_NETWORK_ID", "vn", ""),
    ("vdc", "GROUPS/ID", "group", ""),
)
"""A kind of object and its references; the kind that they name and its list of them, if any."""

_MAY_DANGLE = {("vm", "vmgroup"), ("vrouter", "vn")}
_STATUSES = ("UPDATED", "OUTDATED", "UPDATING", "ERROR")


def violations(census: Census) -> Iterator[str]:
    for check in (_quotas, _leases, _vlan_ids, _references, _hosts, _routers, _apps):
        yield from check(census)


def _compare(subject: str, shown: Counter[Any], counted: Counter[Any]) -> Iterator[str]:
    for key in {**shown, **counted}:
        if shown[key] != counted[key]:
            yield f"{subject} {key}: shown {shown[key]}, counted {counted[key]}"


def _hundredths(element: Element, path: str) -> int:
    return int(Decimal(element.findtext(path) or 0) * 100)


def _uses(census: Census) -> Iterator[tuple[Element, str, int, int]]:
    """Yield the object, the metric, the ID that it is counted under, and hundredths."""
    for vm in census["vm"].values():
        for prefix in ("", "RUNNING_") if number(vm, "STATE") in _RUNNING else ("",):
            yield vm, f"{prefix}VMS", -1, 100
            for name in ("CPU", "MEMORY"):
                yield vm, prefix + name, -1, _hundredths(vm, f"TEMPLATE/{name}")
        for metric, own, key in (("LEASES", "NIC", "NETWORK_ID"), ("RVMS", "DISK", "IMAGE_ID")):
            for device in vm.iterfind(f"TEMPLATE/*[{own}_ID][{key}]"):
                if device.findtext("FLOATING_ONLY") != "YES":
                    yield vm, metric, number(device, key), 100
    for router in census["vrouter"].values():
        for nic in router.iterfind("TEMPLATE/NIC[FLOATING_IP='YES']"):
            yield router, "LEASES", number(nic, "NETWORK_ID"), 100
    for network in census["vn"].values():
        if (parent := number(network, "PARENT_NETWORK_ID")) >= 0:
            for each in network.iterfind("AR_POOL/AR"):
                yield network, "LEASES", parent, _hundredths(each, "SIZE")
    for image in census["image"].values():
        yield image, "IMAGES", number(image, "DATASTORE_ID"), 100


def _quotas(census: Census) -> Iterator[str]:
    for noun, key in (("user", "UID"), ("group", "GID")):
        shown, counted = Counter[Any](), Counter[Any]()
        for found, metric, oid, amount in _uses(census):
            if (owner := number(found, key)) and owner in census[noun]:
                counted[owner, metric, oid] += amount
        for owner, account in census[noun].items():
            for quota in account.iterfind("*/*"):
                metrics = [] if quota.findtext("CLUSTER_IDS") else _METRICS.get(str(quota.tag), [])
                for metric in metrics:
                    used = _hundredths(quota, f"{metric}_USED")
                    shown[owner, metric, number(quota, "ID")] += used
                    if "RUNNING" not in metric and 0 <= _hundredths(quota, metric) < used:
                        yield f"{noun} {owner} exceeds its quota of {metric}"
        yield from _compare(f"quota of {noun}", shown, counted)


def _mac(element: Element, tag: str = "MAC") -> int:
    return int(element.findtext(tag, "").replace(":", ""), 16)


def _leases(census: Census) -> Iterator[str]:
    shown, counted = Counter[Any](), Counter[Any]()
    for noun, tag in (("vm", "MAC"), ("vrouter", "VROUTER_MAC")):
        for oid, found in census[noun].items():
            for nic in found.iterfind(f"TEMPLATE/*[NIC_ID][NETWORK_ID][{tag}]"):
                if noun == "vrouter" or nic.findtext("FLOATING_ONLY") != "YES":
                    counted[number(nic, "NETWORK_ID"), _mac(nic, tag), noun.upper(), oid] += 1
    for oid, network in census["vn"].items():
        leases = network.findall("AR_POOL/AR/LEASES/LEASE")
        if len(leases) != number(network, "USED_LEASES"):
            yield f"USED_LEASES of network {oid} is not {len(leases)}"
        addresses = [it.text for lease in leases for it in lease.iter("MAC", "IP", "IP6")]
        if len(addresses) != len(set(addresses)):
            yield f"network {oid} has leased an address twice"
        for lease in leases:
            for tag in ("VM", "VNET", "VROUTER"):
                shown[oid, _mac(lease), tag, number(lease, tag)] += number(lease, tag) >= 0
        if (parent := number(network, "PARENT_NETWORK_ID")) >= 0:
            for each in network.iterfind("AR_POOL/AR"):
                for offset in range(number(each, "SIZE")):
                    counted[parent, _mac(each) + offset, "VNET", oid] += 1
    yield from _compare("lease", shown, counted)


def _vlan_ids(census: Census) -> Iterator[str]:
    networks, taken = census["vn"], dict[Any, int]()
    for oid, network in networks.items():
        segment = network.findtext("VN_MAD"), number(network, "VLAN_ID")
        if (parent := networks.get(number(network, "PARENT_NETWORK_ID"))) is not None:
            if number(parent, "VLAN_ID") != segment[1]:
                yield f"reservation {oid} lacks the VLAN ID of its parent"
        elif number(network, "VLAN_ID_AUTOMATIC") == 1 and taken.setdefault(segment, oid) != oid:
            yield f"networks {taken[segment]} and {oid} have the same VLAN ID"
        for vm in numbers(network, "UPDATED_VMS/ID") & census["vm"].keys():
            for nic in census["vm"][vm].iterfind(f"TEMPLATE/NIC[NETWORK_ID='{oid}']"):
                if number(nic, "VLAN_ID") != segment[1]:
                    yield f"VM {vm} lacks the VLAN ID of network {oid}"


def vlan_claims(census: Census, claims: Collection[tuple[object, ...]]) -> Iterator[str]:
    """Compare the stored pairs of network and VLAN ID, which the API does not show."""
    for oid, vlan_id in claims:
        if oid not in census["vn"]:
            yield f"the deleted network {oid} keeps VLAN ID {vlan_id}"
    for oid, network in census["vn"].items():
        if (vlan_id := number(network, "VLAN_ID")) >= 0 and (oid, vlan_id) not in claims:
            yield f"VLAN ID {vlan_id} of network {oid} counts as free"


def _references(census: Census) -> Iterator[str]:
    for noun, path, other, back in LINKS:
        counted = Counter[Any]()
        for oid, found in census[noun].items():
            for target in numbers(found, path):
                if target in census[other]:
                    counted[target, oid] = 1
                elif (noun, other) not in _MAY_DANGLE:
                    yield f"{noun} {oid} refers to the deleted {other} {target}"
        if back:
            paths = {back.format(status=status) for status in _STATUSES}
            shown = Counter(
                (target, oid)
                for target, found in census[other].items()
                if not (other == "image" and number(found, "TYPE") == _BACKUP)  # names its VM
                for each in paths
                for oid in numbers(found, each)
            )
            yield from _compare(f"reference of {other} to {noun}", shown, counted)


def _hosts(census: Census) -> Iterator[str]:
    counted = Counter[Any]()
    for vm in census["vm"].values():
        if number(vm, "STATE") in _ON_HOST:
            host = number(vm, "HISTORY_RECORDS/HISTORY[last()]/HID")
            counted[host] += _hundredths(vm, "TEMPLATE/CPU")
    shown = {oid: number(host, "HOST_SHARE/CPU_USAGE") for oid, host in census["host"].items()}
    yield from _compare("CPU of host", Counter(shown), counted)


def _routers(census: Census) -> Iterator[str]:
    for oid, router in census["vrouter"].items():
        wanted = numbers(router, "TEMPLATE/NIC/NIC_ID")
        for vm in numbers(router, "VMS/ID") & census["vm"].keys():
            if numbers(census["vm"][vm], "TEMPLATE/NIC/VROUTER_NIC_ID") != wanted:
                yield f"VM {vm} has other NICs than its router {oid}"


def _apps(census: Census) -> Iterator[str]:
    """At rest no app is being copied, and none holds its image."""
    for oid, app in census["marketapp"].items():
        if number(app, "STATE") == _APP_LOCKED:
            yield f"app {oid} stays LOCKED"
    for oid, image in census["image"].items():
        if held := numbers(image, "APP_CLONES/ID"):
            yield f"image {oid} stays held by the apps {held}"
