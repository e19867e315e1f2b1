"""Counts what each user and group uses, and compares it with the usage in their quotas.

A *usage metric* identifies one usage counter: the kind of quota, the ID of its object or cluster,
and the name of the limit, such as ("DATASTORE", "1", "SIZE").
"""

import math
from collections import defaultdict
from collections.abc import Iterator
from decimal import Decimal
from functools import partial
from itertools import islice

from oned.fsck import objects, sizes
from oned.fsck.content import Content
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import (
    DISK,
    GROUP,
    IMAGE,
    NETWORK,
    NICS,
    RECORD,
    ROUTER,
    USER,
    Items,
    Key,
    Object,
    Unreadable,
)
from oned.model.tables.levels import Level
from oned.model.tables.repairs import AddUsage, Delete

type Metric = tuple[str, str, str]
"""The kind of quota, the ID of its object or cluster, and the name of the limit."""
type Amounts = Iterator[tuple[Metric, Decimal | int]]
type Usage = defaultdict[tuple[Key, Metric], Decimal | int]

_TABLES = {USER: "user_quotas", GROUP: "group_quotas"}
_IN_ROWS = {"IMAGE": "RVMS", "NETWORK": "LEASES"}
_ONEADMIN = 0
_KEEP_DISKS = (5, 6, 9)
"""The actions in a history record that undeploy or stop a VM."""


def check(content: Content) -> Iterator[Finding]:
    """Yield a finding, with a fix, for each wrong usage and each unreadable quota row.

    Orphaned rows of ``quota_usage`` are reported too.
    """
    stored: Usage = defaultdict(int)
    unreadable: set[Key] = set()
    for pool, table in _TABLES.items():
        for oid, body in content.scan(table):
            try:
                stored |= {
                    (Key(pool, oid), key): used for key, used in _in_body(Key(pool, oid), body)
                }
            except Unreadable:
                unreadable.add(Key(pool, oid))
                text = f"the quotas of {Key(pool, oid)} are unreadable; a repair drops their limits"
                yield Finding(text, (Delete(table, (oid,)),), (Rows(table, (oid,)),))
        where = f"WHERE holder = '{table}'"
        for *key, amount in content.select("quota_usage", rest=where):
            owner, (item, item_id) = Key(pool, key[1]), key[2:]
            if owner.oid in content.pools[pool] and item in _IN_ROWS:
                stored[owner, (item, str(item_id), _IN_ROWS[item])] = amount
            else:
                text = f"quota_usage has a row of {owner} that stands for nothing"
                yield Finding(text, (Delete("quota_usage", tuple(key)),))
    counted = _count(content)
    for owner, metric in sorted(stored.keys() | counted.keys()):
        shown = stored[owner, metric]
        expected = counted[owner, metric]
        if (
            shown != expected
            and owner.oid in content.pools[owner.table]
            and owner not in unreadable
        ):
            fix = AddUsage(_TABLES[owner.table], owner.oid, metric, str(expected - shown))
            text = f"{owner} has {_describe(*metric)} {shown} instead of {expected}"
            yield Finding(text, (fix,), (owner.existing,))


def _describe(item: str, key: str, name: str) -> str:
    """Describe a metric for a finding, such as "quota usage SIZE_USED of datastore 1"."""
    where = f" of {'cluster' if item == 'VM' else item.lower()} {key}" if key else ""
    return f"quota usage {name}_USED{where}"


def _in_body(owner: Key, body: str) -> Amounts:
    """Yield (metric, amount) for each usage stored in the quota XML of a user or group."""
    for element in objects.parse(owner, body).iterfind("USAGE/USED"):
        used = Items(owner, {str(each.tag): each.text or "" for each in element})
        yield (used.text("ITEM"), used.text("KEY"), used.text("METRIC")), used.decimal("AMOUNT")


def _count(content: Content) -> Usage:
    """Compute the actual usage by (user or group, metric). User and group oneadmin are skipped."""
    counted: Usage = defaultdict(int)
    for pool, amounts_of in (
        (content.live_vms, partial(_of_vm, _last_counted_vm(content))),
        (content.pools[IMAGE], _of_image),
        (content.pools[NETWORK], _of_reservation),
        (content.pools[ROUTER], _of_router),
    ):
        for resource in pool.values():
            owners = Key(USER, resource.number("UID")), Key(GROUP, resource.number("GID"))
            for metric, amount in amounts_of(resource):
                for owner in owners:
                    if owner.oid != _ONEADMIN:
                        counted[owner, metric] += amount
    whole = content.select("gateway_forwards", "router_id, network_id", "WHERE protocol = 'ALL'")
    for oid, network in whole:
        if router := content.pools[ROUTER].get(oid):
            for owner in (Key(USER, router.number("UID")), Key(GROUP, router.number("GID"))):
                if owner.oid != _ONEADMIN:
                    counted[owner, ("NETWORK", str(network), "LEASES")] += 1
    return counted


def _last_counted_vm(content: Content) -> float:
    """Return the highest ID of the VMs that count for the quotas of their system datastores."""
    if content.level < Level.SAFE_DEFAULTS:
        return -1
    pending = content.select(
        "data_migrations", "last_key", "WHERE name = 'system-datastore-quotas'"
    )
    return int(pending[0][0] or -1) if pending else math.inf


def _of_vm(last_counted: float, vm: Object) -> Amounts:
    """Yield (metric, amount) for everything that a VM counts toward quotas."""
    devices = [device.text("TYPE") == "NIC" for device in vm.each("TEMPLATE/PCI")]
    amounts: dict[str, Decimal | int] = {
        "VMS": 1,
        "CPU": Decimal(sizes.cpu(vm)) / 100,
        "MEMORY": sizes.memory_mb(vm),
        "PCI_NIC": devices.count(True),
        "PCI_DEV": devices.count(False),
    }
    if vm.state.counts_as_running:
        amounts |= {f"RUNNING_{name}": amount for name, amount in amounts.items()}
    system_mb = sum(
        snapshot.number("SYSTEM_DISK_SIZE") for snapshot in vm.each("TEMPLATE/SNAPSHOT")
    )
    for disk in vm.each(DISK):
        if "IMAGE_ID" in disk:
            yield ("IMAGE", disk.text("IMAGE_ID"), "RVMS"), 1
        if sizes.disk_type(disk).clones_beside_image and disk.text("CLONE") == "YES":
            yield ("DATASTORE", disk.text("DATASTORE_ID"), "SIZE"), sizes.disk_mb(disk)
        elif (disk.text("CLONE"), disk.text("LN_TARGET")) != ("NO", "NONE"):
            system_mb += sizes.disk_mb(disk)
    amounts["SYSTEM_DISK_SIZE"] = system_mb
    for record in islice(vm.each(RECORD), 1):
        has_disks = vm.state.is_on_host or record.number("ACTION", 0) in _KEEP_DISKS
        if has_disks and vm.number("ID") <= last_counted:
            yield ("DATASTORE", record.text("DS_ID"), "SIZE"), system_mb
    for cluster in ("", str(vm.first(RECORD).number("CID"))) if vm.state.is_on_host else ("",):
        yield from ((("VM", cluster, name), used) for name, used in amounts.items() if used)
    for nic in vm.each(*NICS):
        # A router's NICs without a lease count too, until a data migration marks them.
        if "NETWORK_ID" in nic and not ("VROUTER_UNCOUNTED" in nic and nic.is_yes("FLOATING_ONLY")):
            yield ("NETWORK", nic.text("NETWORK_ID"), "LEASES"), 1


def _of_image(image: Object) -> Amounts:
    """Yield (metric, amount) for an image's datastore quota: count, size and snapshot sizes."""
    datastore = image.text("DATASTORE_ID")
    yield ("DATASTORE", datastore, "IMAGES"), 1
    for part in (image, *image.each("SNAPSHOTS/SNAPSHOT")):
        yield ("DATASTORE", datastore, "SIZE"), part.number("SIZE")


def _of_reservation(network: Object) -> Amounts:
    """Yield (metric, amount) for the leases that a network has reserved from its parent, if any."""
    if (parent := network.number("PARENT_NETWORK_ID", -1)) >= 0:
        for address_range in network.each("AR_POOL/AR"):
            yield ("NETWORK", str(parent), "LEASES"), address_range.number("SIZE")


def _of_router(router: Object) -> Amounts:
    """Yield (metric, 1) for the lease of each floating address of a virtual router."""
    for nic in router.each(*NICS):
        if "VROUTER_AR_ID" in nic:
            yield ("NETWORK", nic.text("NETWORK_ID"), "LEASES"), 1
