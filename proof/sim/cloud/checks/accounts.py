"""What the tables must say after each entry: every total is counted again from the VMs."""

import re
from collections import Counter
from xml.etree import ElementTree as ET

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import CORES, MEMORY_KB
from proof.sim.cloud.tables import Tables, Vm, ids, image_state, is_backup, is_in_place, number

_WORK_WHILE_OFF = re.compile(
    r"((HOTPLUG|DISK)_\w+|PROLOG_MIGRATE)_(STOPPED|UNDEPLOYED|POWEROFF|SUSPEND)|BACKUP_POWEROFF|RESTORE"
)
_UNDEPLOY_OR_STOP = ("5", "6", "9")
_QUOTA_TABLES = {"UID": "user_quotas", "GID": "group_quotas"}


def after_entry(evidence: Evidence) -> Findings:
    for rule in (_quotas, _capacity, _leases, _references):
        yield from rule(evidence.tables)


def fits(tables: Tables, host: str, *more: Vm) -> bool:
    """Whether a host has the capacity for its VMs, and for these."""
    vms = [*tables.vms_on(host), *more]
    cpu, memory_mb = sum(vm.cpu for vm in vms), sum(vm.memory_mb for vm in vms)
    return cpu <= 100 * CORES and memory_mb * 1024 <= MEMORY_KB


def _is_off(vm: Vm) -> bool:
    return vm.state in ("POWEROFF", "SUSPENDED", "STOPPED", "UNDEPLOYED") or bool(
        _WORK_WHILE_OFF.match(vm.state)
    )


def _usage(tables: Tables, owner: str, oid: int) -> Counter[str]:
    """In hundredths, by section, id and metric."""
    used: Counter[str] = Counter()
    for vm in (vm for vm in tables.live_vms if number(vm.xml, owner) == oid):
        for prefix in ("VM//",) if _is_off(vm) else ("VM//", "VM//RUNNING_"):
            used[f"{prefix}VMS"] += 100
            used[f"{prefix}CPU"] += vm.cpu
            for _ in vm.xml.iterfind("TEMPLATE/PCI"):
                used[f"{prefix}PCI_DEV"] += 100
            used[f"{prefix}MEMORY"] += 100 * vm.memory_mb
        of_others = used["VM//SYSTEM_DISK_SIZE"]
        used["VM//SYSTEM_DISK_SIZE"] += 100 * _total(vm.xml, "TEMPLATE/SNAPSHOT/SYSTEM_DISK_SIZE")
        for disk in vm.disks:
            is_beside_image = disk.get("CLONE_TARGET") == "SELF"
            quota = (
                f"DATASTORE/{disk['DATASTORE_ID']}/SIZE"
                if is_beside_image
                else "VM//SYSTEM_DISK_SIZE"
            )
            snapshots = _total(vm.xml, f"SNAPSHOTS[DISK_ID='{disk['DISK_ID']}']/SNAPSHOT/SIZE")
            used[quota] += 0 if is_in_place(disk) else 100 * (int(disk["SIZE"]) + snapshots)
            if "IMAGE_ID" in disk:
                used[f"IMAGE/{disk['IMAGE_ID']}/RVMS"] += 100
        was_stored = vm.xml.findtext("HISTORY_RECORDS/HISTORY/ACTION") in _UNDEPLOY_OR_STOP
        if vm.host or was_stored:
            used[f"DATASTORE/{vm.datastore}/SIZE"] += used["VM//SYSTEM_DISK_SIZE"] - of_others
        for nic in vm.nics + vm.aliases:
            used[f"NETWORK/{nic['NETWORK_ID']}/LEASES"] += 100
    for image in (image for image in tables.images.values() if number(image, owner) == oid):
        datastore = f"DATASTORE/{number(image, 'DATASTORE_ID')}"
        used[f"{datastore}/IMAGES"] += 100
        used[f"{datastore}/SIZE"] += 100 * (
            _total(image, "SIZE") + _total(image, "*/SNAPSHOT/SIZE")
        )
    return used


def _total(element: ET.Element, path: str) -> int:
    return sum(int(it.text or 0) for it in element.iterfind(path))


def _quotas(tables: Tables) -> Findings:
    for owner, rows in tables.quotas.items():
        for oid, quotas in rows.items():
            shown: Counter[str] = Counter()
            for item in quotas.iterfind("*/*"):
                for used in (each for each in item if each.tag.endswith("_USED")):
                    metric, amount = used.tag.removesuffix("_USED"), float(used.text or "")
                    shown[f"{item.tag}/{item.findtext('ID', '')}/{metric}"] = round(100 * amount)
                    # A VM that is terminated while it is off counts as running again.
                    if 0 <= float(item.findtext(metric, "")) < amount and "RUNNING" not in metric:
                        yield "quotas are enforced", f"{owner} {oid} uses {amount:g} {metric}"
            for holder, owner_id, kind, item_id, count in tables.usage:
                if (holder, owner_id) == (_QUOTA_TABLES[owner], oid):
                    metric, amount = "RVMS" if kind == "IMAGE" else "LEASES", int(count or 0)
                    shown[f"{kind}/{item_id}/{metric}"] += 100 * amount
                    if 0 <= int(quotas.findtext(f"*/{kind}[ID='{item_id}']/{metric}", -1)) < amount:
                        yield "quotas are enforced", f"{owner} {oid} uses {amount} {metric}"
            if oid != 0 and shown != (counted := _usage(tables, owner, oid)):
                wrong = sorted((shown - counted) + (counted - shown))
                yield "quota usage is the sum over VMs", f"{owner} {oid}: {', '.join(wrong)}"


def _capacity(tables: Tables) -> Findings:
    for host in tables.hosts.values():
        name = host.findtext("NAME", "")
        vms = tables.vms_on(name)
        shown = [number(host, f"HOST_SHARE/{it}") for it in ("CPU_USAGE", "MEM_USAGE")]
        counted = [sum(vm.cpu for vm in vms), sum(vm.memory_mb for vm in vms) * 1024]
        if shown != counted or ids(host, "VMS") != {vm.oid for vm in vms}:
            yield "host usage is the sum over VMs", f"{name} shows {shown}, and has {counted}"
        if not fits(tables, name):
            yield "no host is overcommitted", f"{name} has {counted}"


def _leases(tables: Tables) -> Findings:
    nics = [nic for vm in tables.live_vms for nic in vm.nics + vm.aliases]
    for address, count in Counter(nic[key] for nic in nics for key in ("IP", "MAC")).items():
        if count > 1:
            yield "leases are unique", f"{count} NICs have {address}"
    for oid, network in tables.networks.items():
        pairs = network.findtext("AR_POOL/AR/ALLOCATED", "").split()  # of an index and a VM
        in_rows = [str(vm) for owner, vm in tables.leases if owner == oid]
        holders = sorted(map(int, pairs[1::2] + in_rows))
        vms = [
            vm.oid
            for vm in tables.live_vms
            for it in vm.nics + vm.aliases
            if it["NETWORK_ID"] == str(oid)
        ]
        if holders != vms:
            yield "each lease has its NIC", f"network {oid} has leases of {holders}, not of {vms}"


def _references(tables: Tables) -> Findings:
    users: dict[int, set[int]] = {}
    for vm in tables.live_vms:
        for holder in vm.xml.iterfind("TEMPLATE/*[IMAGE_ID]"):  # disks, kernels and context files
            users.setdefault(number(holder, "IMAGE_ID"), set()).add(vm.oid)
    for oid in sorted(users.keys() | tables.images.keys()):
        image, vms = tables.images.get(oid), users.get(oid, set())
        if image is not None and is_backup(image):
            continue
        in_rows = {vm for owner, vm in tables.image_users if owner == oid}
        if (
            image is None
            or ids(image, "VMS") | in_rows != vms
            or (vms and image_state(image) == "DELETE")
        ):
            yield "an image knows its VMs", f"image {oid} is used by {sorted(vms)}"
        elif number(image, "PERSISTENT") and len(vms) > 1:
            yield "a persistent image has one VM", f"image {oid} is used by {sorted(vms)}"
