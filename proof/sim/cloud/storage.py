"""What the files on hosts must be. Only what is synced counts, since power may fail at any time."""

import re
from collections import defaultdict
from collections.abc import Mapping
from itertools import count
from posixpath import dirname

from proof.sim.cloud import ceph, lvm, volumes
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.evidence import Findings
from proof.sim.cloud.files import Content, Directory, DiskImage, File
from proof.sim.cloud.hypervisor import DATASTORES, Hypervisor
from proof.sim.cloud.requests import Requests
from proof.sim.cloud.tables import (
    IMAGE_DATASTORE,
    SYSTEM_DATASTORES,
    Tables,
    Vm,
    image_state,
    is_backup,
    is_in_place,
)

STORAGE_HOST = "storage"
FINAL_NAME = re.compile(
    rf"{DATASTORES}/\d+/(\d+|\d+/disk\.\d+|image-[^.]+|stored/[\d-]+/disk\.\d+)"
    rf"|({ceph.ROOT}|{lvm.ROOT})/[^.]+"
)
"""Of a VM's directory, a disk or an image."""

_IMAGES = f"{DATASTORES}/{IMAGE_DATASTORE}/"
_IN_PLACE = ("disk-snapshot-revert", "backup-restore")
_FOREIGN_DISK = DiskImage(writes=(-1,))


def _has(content: Content | None, write: int | None = None) -> bool:
    """Whether it is a complete disk, with this write of a guest if one is given."""
    return isinstance(content, DiskImage) and content.complete and write in (None, *content.writes)


def _is_rewritten(tables: Tables, vm: Vm, disk: Mapping[str, str]) -> bool:
    """RBD reverts and restores in place. The disk must be whole again when the operation ends."""
    return "RBD_NAME" in disk and (
        vm.state == "DISK_SNAPSHOT_REVERT_POWEROFF" or tables.step_of(vm).kind in _IN_PLACE
    )


def _is_incoming(host: Hypervisor, path: str) -> bool:
    """QEMU writes a mirror under its final name. It must be complete once the VM is adopted."""
    return any(name.startswith(".incoming-") for name in host.files.names(dirname(path)))


class Storage:
    """Knows what guests have written, and which directories are not the zone's."""

    def __init__(self, hosts: Mapping[str, Hypervisor], requests: Mapping[str, Requests]) -> None:
        self._hosts = hosts
        self._requests = requests
        self._numbers = count()
        self._reverted: set[int] = set()
        self._counters: dict[int, int] = {}
        # By VM and target device: the last write, and the DISK that got it.
        self._writes: dict[int, dict[str, tuple[int, dict[str, str]]]] = defaultdict(dict)
        self._foreign: dict[File | Directory | None, Hypervisor] = {}

    def guest_writes(self, vm: Vm, domain: Domain) -> Findings:
        """The guest compares its memory and its disks with its last write, and writes again."""
        if domain.counter not in (None, self._counters.get(vm.oid)):
            yield "a guest's counter never goes back", f"in the memory of {vm}"
        number = self._counters[vm.oid] = next(self._numbers)
        writes = self._writes[vm.oid]
        for disk in vm.disks:
            if file := domain.disks.get(target := disk["TARGET"]):
                if target in writes and not _has(file.content, writes[target][0]):
                    yield "a guest's counter never goes back", f"on {target} of {vm}"
                writes[target] = number, disk
        domain.write(number)

    def add_foreign_directory(self, host: Hypervisor, oid: int) -> None:
        """That of a VM which had this id before the zone was restored from a backup."""
        path = f"{DATASTORES}/0/{oid}"
        host.files.put(f"{path}/.owner", f"vm-{oid}-1\n".encode())
        host.files.put(f"{path}/disk.0", _FOREIGN_DISK)
        self._foreign[host.files.find(path)] = host

    def check(self, tables: Tables) -> Findings:
        sources = {image.findtext("SOURCE", "") for image in tables.images.values()}
        for host in self._hosts.values():
            for datastore in SYSTEM_DATASTORES:
                yield from self._directories(tables, host, datastore)
            for path, file in host.files.walk(DATASTORES):
                if not FINAL_NAME.fullmatch(path) or (file.is_mirror and _is_incoming(host, path)):
                    continue
                if not (_has(file.synced) or (isinstance(file.synced, bytes) and file.synced)):
                    yield "files are complete or absent", f"{host.name}:{path}"
                if path.startswith(f"{_IMAGES}image-") and path not in sources:
                    yield "no file is without its image", path
        yield from self._foreign_directories()
        yield from self._stored_directories(tables)
        rewritten = {
            disk["RBD_NAME"]
            for vm in tables.live_vms
            for disk in vm.disks
            if _is_rewritten(tables, vm, disk)
        }
        for oid, image in tables.images.items():
            if image.findtext("SOURCE") in rewritten:
                continue
            if image_state(image) in ("READY", "USED", "USED_PERS", "CLONE") and not is_backup(
                image
            ):
                if not _has(self._synced(STORAGE_HOST, image.findtext("SOURCE", ""))):
                    yield "no image is without its file", f"image {oid}"
        for vm in tables.vms.values():
            yield from self._disks(tables, vm)

    def _synced(self, host: str, path: str) -> Content | None:
        """What is there now and after a power failure. Either version of a replaced file may be."""
        files = self._hosts[host].files
        path = volumes.path_of(files, path)
        return files.read(path, synced=True) if files.find(path) else None

    def _directories(self, tables: Tables, host: Hypervisor, oid: int) -> Findings:
        datastore = host.files.find(f"{DATASTORES}/{oid}")
        if not isinstance(datastore, Directory):
            return
        for entries in datastore.versions:
            for name, node in entries.items():
                if name.isdigit() and node not in self._foreign:
                    vm = tables.vms[int(name)]
                    is_placed = any(
                        it.datastore == oid and (datastore.is_shared or it.host == host.name)
                        for it in tables.placements[vm.oid] + tables.leftovers[vm.oid]
                    )
                    is_placed |= (host.name, f"{DATASTORES}/{oid}/{name}") in tables.doomed
                    if not is_placed and not self._requests[vm.name].is_overruled:
                        yield "no disk is without its VM", f"{host.name} has those of {vm} in {oid}"

    def _stored_directories(self, tables: Tables) -> Findings:
        for name in self._hosts[STORAGE_HOST].files.names(f"{_IMAGES}stored"):
            if not name.startswith("."):
                vm = tables.vms[int(name.partition("-")[0])]
                own = name.partition(".")[0]  # A volume's staged copy is beside the directory.
                is_placed = any(it.directory.endswith(own) for it in tables.placements[vm.oid])
                if not is_placed and not self._requests[vm.name].is_overruled:
                    yield "no disk is without its VM", f"the storage host has {name}"

    def _foreign_directories(self) -> Findings:
        for foreign, host in self._foreign.items():
            paths = (f"{DATASTORES}/0/{name}" for name in host.files.names(f"{DATASTORES}/0"))
            path = next((it for it in paths if host.files.find(it) is foreign), "")
            if not path or [it.content for _, it in host.files.walk(path)][1:] != [_FOREIGN_DISK]:
                yield "foreign directories stay as they are", f"on {host.name}"

    def _disks(self, tables: Tables, vm: Vm) -> Findings:
        requests, writes = self._requests[vm.name], self._writes[vm.oid]
        is_discarded = requests.count("recover-delete", "recover-recreate")
        if (requests.policy, vm.state) == ("RECREATE", "PENDING"):
            writes.clear()
        if requests.is_overruled or (vm.state.startswith("CLEANUP") and is_discarded):
            writes.clear()
            return
        if tables.step_of(vm).kind.endswith(("-revert", "backup-restore")):
            writes.clear()  # ``checks`` has the rules for a revert and a restore
        for target in sorted(writes.keys() - {disk["TARGET"] for disk in vm.disks}):
            last, detached = writes.pop(target)
            if self._is_unsaved(tables, detached, last):
                yield "what a guest wrote is not lost", f"detached {target} of {vm}"
        is_unprepared = vm.state in ("PROLOG", "PROLOG_FAILURE") or vm.state.startswith("CLEANUP")
        for disk in vm.disks:
            is_optional = vm.state in ("EPILOG", "EPILOG_FAILURE", "DONE") or (
                disk.get("ATTACH") == "YES" and tables.step_of(vm).name in ("create", "delete")
            )
            is_optional |= _is_rewritten(tables, vm, disk)
            copies = self._copies(tables, vm, disk)
            if vm.host and not (is_optional or is_unprepared or any(map(_has, copies))):
                yield "no VM is without its disks", f"{vm} lacks disk {disk['DISK_ID']}"
            write, _ = writes.get(disk["TARGET"], (None, None))
            if write is None or any(_has(copy, write) for copy in copies):
                continue
            if not is_optional or self._is_unsaved(tables, disk, write):
                yield "what a guest wrote is not lost", f"disk {disk['DISK_ID']} of {vm}"

    def _copies(self, tables: Tables, vm: Vm, disk: dict[str, str]) -> list[Content | None]:
        """A live migration hands the guest over before the tables can know."""
        if name := volumes.name_of(disk):
            return [self._synced(STORAGE_HOST, name)]
        stored = tables.stored(vm)
        if (vm.host or stored) and is_in_place(disk):
            image = tables.images[int(disk["IMAGE_ID"])]
            return [self._synced(STORAGE_HOST, image.findtext("SOURCE", ""))]
        if stored:
            directory = stored.directory or f"{DATASTORES}/{stored.datastore}/{vm.oid}"
            host = stored.host or next(iter(self._hosts))
            return [self._synced(host, f"{directory}/disk.{disk['DISK_ID']}")]
        return [
            self._synced(it.host, f"{DATASTORES}/{it.datastore}/{vm.oid}/disk.{disk['DISK_ID']}")
            for it in tables.placements[vm.oid]
            if it.role == "home" or (it.role == "target" and vm.state == "MIGRATE")
        ]

    def _is_unsaved(self, tables: Tables, disk: Mapping[str, str], write: int) -> bool:
        image = tables.images.get(int(disk.get("IMAGE_ID", -1)))
        if image is None or image.findtext("PERSISTENT") != "1" or image_state(image) == "DELETE":
            return False
        if image.findtext("TARGET_SNAPSHOT") != "-1":
            self._reverted.add(write)
        content = self._synced(STORAGE_HOST, image.findtext("SOURCE", ""))
        return write not in self._reverted and not _has(content, write)
