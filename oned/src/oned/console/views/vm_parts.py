"""The devices, snapshots, scheduled actions and backups of a VM, for its pages."""

from collections.abc import Hashable, Iterator, Mapping
from contextlib import suppress

from lxml import etree

from oned.console import backup_facts, messages
from oned.console.backup_obstacles import Obstacles
from oned.console.names import Names
from oned.console.selection import sort_key
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.console.views.backups import JOB_TABLES, visible_job
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls.failures import Failure, wrong_parameter
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.networks import filtering
from oned.resources.vms.backups import settings
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.domain import buses
from oned.resources.vms.lifecycle import work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.vms.storage.disks import is_cdrom, is_read_only
from oned.template import types
from oned.transactions.fair_scheduling import pause

_IP_SETTINGS = ("MASK", "GATEWAY", "DNS")
_SHOWN_OF_ACTIONS = ("id", "action", "args", "time", "period", "time_zone", "end_type", "end_value")


def disks(vm: Vm) -> Iterator[Json]:
    """Yield a row for each of the VM's disks, with its size, image, target and flags."""
    for disk in vm.spec.vectors("DISK"):
        yield {
            "id": int(disk["DISK_ID"]),
            "size_mb": int(disk.get("SIZE") or 0),
            **{key.lower(): disk.get(key, "") for key in ("IMAGE", "IMAGE_ID", "TARGET", "FORMAT")},
            "datastore": disk.get("DATASTORE", ""),
            "is_cdrom": is_cdrom(disk),
            "is_read_only": is_read_only(disk),
            "is_persistent": disk.get("PERSISTENT") == "YES",
            "is_swap": disk.get("TYPE", "").lower() == "swap",
        }


def boot_devices(vm: Vm) -> dict[str, str]:
    """Return a label for each disk and NIC, by its name in OS/BOOT, such as "disk0"."""
    labels = {
        f"disk{disk['DISK_ID']}": f"{disk.get('IMAGE') or 'Volatile disk'} ({disk['TARGET']})"
        for disk in vm.spec.vectors("DISK")
    }
    for nic in vm.spec.vectors("NIC"):
        labels[f"nic{nic['NIC_ID']}"] = f"Network {nic.get('NETWORK', '')} ({nic.get('NAME', '')})"
    return labels


def boot_order(viewer: Viewer, vm: Vm) -> list[str]:
    """Return the names of the devices that the next start tries, in the set or default order."""
    ordered = sorted(
        (int(device["ORDER"]), f"{kind.lower()}{device[f'{kind}_ID']}")
        for kind in ("DISK", "NIC")
        for device in vm.spec.vectors(kind)
        if "ORDER" in device
    )
    if ordered:
        return [name for _, name in ordered]
    call = viewer.call()
    drives = [(disk, work.is_system(call, disk)) for disk in vm.spec.vectors("DISK")]
    return [f"disk{disk_id}" for disk_id in buses.default_boot(vm, drives)]


def guest_settings(vm: Vm) -> list[Json]:
    """Return the address, mask, gateway and DNS servers of each NIC with an IPv4 address.

    Users type these into an installer, since networks have no DHCP server.
    """
    context = hardware.section(vm, "CONTEXT")
    return [
        {key.lower(): context.get(f"ETH{nic['NIC_ID']}_{key}", "") for key in _IP_SETTINGS}
        | {"ip": nic["IP"]}
        for nic in vm.spec.vectors("NIC")
        if "IP" in nic
    ]


def security_groups(viewer: Viewer, nic: Mapping[str, str]) -> list[Json]:
    """Return the ID and name of each of a NIC's security groups; a hidden one is named "#ID"."""
    ids = sorted(filtering.group_ids(nic))
    labels = Names(viewer).labels("secgroup", ids)
    return [{"id": oid, "name": labels.get(oid, f"#{oid}")} for oid in ids]


def nics(vm: etree._Element) -> Iterator[Json]:
    """Yield a row for each of the VM's NICs, PCI NICs and aliases."""
    for nic in summaries.nics(vm):
        yield (
            numbers(nic, id="NIC_ID", network_id="NETWORK_ID")
            | texts(nic, name="NAME", network="NETWORK", mac="MAC", parent="PARENT")
            | {"addresses": summaries.addresses(nic), "is_pci": nic.tag == "PCI"}
        )


def pci_devices(vm: etree._Element) -> Iterator[Json]:
    """Yield a row for each of the VM's PCI devices."""
    for device in vm.iterfind("TEMPLATE/PCI"):
        details = texts(device, address="SHORT_ADDRESS", vendor="VENDOR", device="DEVICE")
        yield numbers(device, id="PCI_ID") | texts(device, kind="CLASS") | details


def snapshots(vm: Vm) -> list[Json]:
    """Return rows for the VM's system and disk snapshots, oldest first.

    Only the row of a disk snapshot has the key ``disk``.
    """
    rows: list[Json] = [
        {
            "id": int(vector["SNAPSHOT_ID"]),
            "name": vector.get("NAME", ""),
            "time": int(vector.get("TIME") or 0),
        }
        for vector in vm.spec.vectors("SNAPSHOT")
    ]
    for disk, tree in vm.snapshots.items():
        rows += [
            {
                "id": snapshot.id,
                "name": snapshot.name,
                "time": snapshot.date,
                "disk": disk,
                "size_mb": snapshot.size,
            }
            | {"is_active": snapshot.id == tree.active}
            for snapshot in tree.snapshots
        ]
    return sorted(rows, key=lambda row: row["time"])


def has_local_disks(viewer: Viewer, vm: Vm) -> bool:
    """Whether a migration to another host has to copy the VM's directory."""
    datastore = viewer.call().peek(Datastore, vm.record.ds_id if vm.record else -1)
    return datastore is not None and not datastore.backend.shares_directories


def scheduled_actions(viewer: Viewer, vm: Vm) -> list[Json]:
    """Return rows for the VM's scheduled actions: the pending ones first, then by time."""
    rows = SCHEDULES.find(viewer.call().reader, vm=vm.oid) if vm.sched_actions else []
    names = Names(viewer)
    return [
        {name: getattr(schedule, name) for name in (*_SHOWN_OF_ACTIONS, "done", "is_pending")}
        | {"days": schedule.listed_days, "message": messages.plain(schedule.message)}
        | {
            "datastore_name": schedule.action == "backup"
            and names.of("datastore", _first(schedule.args))
        }
        for schedule in sorted(rows, key=lambda schedule: (not schedule.is_pending, schedule.time))
    ]


def _first(arguments: str) -> int:
    """Return the first of comma-separated arguments as an integer, or -1 if it is not one."""
    return types.Integer().read(arguments.partition(",")[0], -1)


class FirewallView(View):
    """The security groups of each NIC, and whether the host enforces them."""

    def stamp(self) -> Hashable:
        """Return a value that changes with the VM, and every two seconds."""
        return self.shared.journal.of(Vm.KIND.table, self.query.id), self.viewer.every(2)

    async def read(self) -> Json:
        """Return each NIC's security groups and their enforcement status, by NIC ID."""
        nics = {}
        for nic in self.viewer.document("one.vm.firewall", self.query.id):
            groups = {filtering.GROUPS: nic.findtext(filtering.GROUPS, "")}
            row = {"groups": security_groups(self.viewer, groups)}
            nics[nic.findtext("NIC_ID", "")] = row | texts(nic, status="STATUS")
            await pause()
        return nics


_BACKUP_SORTS = {"": None, "time": None, "size_mb": None, "datastore": ""}
"""Each order, with the value of a backup that the user may not see."""


class BackupsView(View):
    """A page of a VM's backups, newest first, and how the next one is taken."""

    def stamp(self) -> Hashable:
        """Return a value that changes with the VM, any image, job or backup in progress."""
        own = self.shared.journal.of(Vm.KIND.table, self.query.id)
        return own, self.viewer.versions(Image.KIND.table, BACKUPS.name, *JOB_TABLES)

    async def read(self) -> Json:
        """Return a sorted page of the VM's backups, its backup settings, and any running backup.

        A backup that the user may not see has only its ID. Raises ``Failure`` if the VM is not
        visible, or the sort order is unknown.
        """
        call = self.viewer.call()
        query = self.query
        vm = call.load_authorized(Vm, query.id, Right.USE, lock=False)
        config = vm.backups
        rows = []
        ids = sorted(config.images, reverse=True)
        wanted = slice(query.offset, query.offset + query.limit)
        if (field := query.sort.removeprefix("-")) not in _BACKUP_SORTS:
            raise wrong_parameter(f'This list cannot be sorted by "{field}"')
        for oid in ids if field else ids[wanted]:
            row: Json = {"id": oid}
            with suppress(Failure):
                row |= _backup(call.load_authorized(Image, oid, Right.USE, lock=False))
            rows.append(row)
            await pause()
        if field:
            missing = _BACKUP_SORTS[field]
            rows.sort(
                key=lambda backup: sort_key(backup.get(field, missing)), reverse=field != query.sort
            )
            rows = rows[wanted]
        job = visible_job(call, config.job)
        planned = settings.in_job(call, vm, config.job if job else -1)
        saved = settings.selected(planned)
        under_way = BACKUPS.get(call.reader, vm.oid)
        return {
            "rows": rows,
            "total": len(config.images),
            "under_way": under_way and ("waiting" if under_way.is_waiting else "running"),
            "is_incremental": planned.backups.is_incremental,
            "why_full": planned.backups.is_incremental and settings.obstacle(saved, call),
            "keep_last": planned.backups.keep_last,
            "job": config.job,
            "job_name": Names(self.viewer).of("backupjob", config.job),
            "visible_job": job,
            **Obstacles(call).plan(backup_facts.of_vm(vm.body())),
            "saved": [disk["TARGET"] for disk in saved],
            "left_out": [disk["TARGET"] for disk in settings.eligible(vm) if disk not in saved],
        }


def _backup(image: Image) -> Json:
    """Return the row for a backup image: name, latest time, restore points, size and state."""
    return {
        "name": image.name,
        "time": image.increments[-1].date if image.increments else image.regtime,
        "points": len(image.increments) or 1,
        "size_mb": image.size,
        "datastore": image.datastore,
        "disks": sorted(image.backup_disk_ids),
        "group": summaries.IMAGE_GROUPS.get(image.state, "busy"),
    }
