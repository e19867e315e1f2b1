"""What the files on hosts must be. Only what is synced counts, since power may fail at any time."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import count

from proof.sim.cloud.accounts import Findings
from proof.sim.cloud.files import Content, Directory, DiskImage, File
from proof.sim.cloud.hypervisor import DATASTORES, Domain, Hypervisor
from proof.sim.cloud.requests import Requests
from proof.sim.cloud.tables import SYSTEM_DATASTORE, Tables, Vm, image_state

STORAGE_HOST = "storage"
FINAL_NAME = re.compile(rf"{DATASTORES}/\d+/(\d+|\d+/disk\.\d+|image-[^.]+)")
"""Of a VM's directory, a disk or an image."""

_FOREIGN_DISK = DiskImage(writes=(-1,))


def _has(content: Content | None, write: int | None = None) -> bool:
    """Whether it is a complete disk, with this write of a guest if one is given."""
    return isinstance(content, DiskImage) and content.complete and write in (None, *content.writes)


class Storage:
    """Knows what guests have written, and which directories are not the zone's."""

    def __init__(self, hosts: Mapping[str, Hypervisor], requests: Mapping[str, Requests]) -> None:
        self._hosts = hosts
        self._requests = requests
        self._numbers = count()
        self._last_write: dict[int, int] = {}
        self._foreign: dict[File | Directory | None, Hypervisor] = {}

    def guest_writes(self, vm: Vm, domain: Domain) -> None:
        self._last_write[vm.oid] = next(self._numbers)
        domain.write(self._last_write[vm.oid])

    def add_foreign_directory(self, host: Hypervisor, oid: int) -> None:
        """That of a VM which had this id before the zone was restored from a backup."""
        path = f"{SYSTEM_DATASTORE}/{oid}"
        host.files.put(f"{path}/.owner", f"vm-{oid}-1\n".encode())
        host.files.put(f"{path}/disk.0", _FOREIGN_DISK)
        self._foreign[host.files.find(path)] = host

    def check(self, tables: Tables) -> Findings:
        sources = {image.findtext("SOURCE", "") for image in tables.images.values()}
        for host in self._hosts.values():
            yield from self._directories(tables, host)
            for path, file in host.files.walk(DATASTORES):
                if not FINAL_NAME.fullmatch(path):
                    continue
                if not (_has(file.synced) or (isinstance(file.synced, bytes) and file.synced)):
                    yield "files are complete or absent", f"{host.name}:{path}"
                if host.name == STORAGE_HOST and path not in sources:
                    yield "no file is without its image", path
        for oid, image in tables.images.items():
            if image_state(image) in ("READY", "USED", "USED_PERS", "CLONE"):
                if not _has(self._synced(STORAGE_HOST, image.findtext("SOURCE", ""))):
                    yield "no image is without its file", f"image {oid}"
        for vm in tables.vms.values():
            yield from self._disks(tables, vm)

    def _synced(self, host: str, path: str) -> Content | None:
        """What is there now and after a power failure. Either version of a replaced file may be."""
        files = self._hosts[host].files
        return files.read(path, synced=True) if files.find(path) else None

    def _directories(self, tables: Tables, host: Hypervisor) -> Findings:
        datastore = host.files.find(SYSTEM_DATASTORE)
        if not isinstance(datastore, Directory):
            return
        for entries in datastore.versions:
            for name, node in entries.items():
                if name.isdigit() and node not in self._foreign:
                    vm = tables.vms[int(name)]
                    if vm.host != host.name and not self._requests[vm.name].is_overruled:
                        yield "no disk is without its VM", f"{host.name} has those of {vm}"
        paths = {node: f"{SYSTEM_DATASTORE}/{name}" for name, node in datastore.entries.items()}
        for foreign in (it for it, where in self._foreign.items() if where is host):
            found = host.files.walk(paths[foreign]) if foreign and foreign in paths else ()
            if [file.content for _, file in found][1:] != [_FOREIGN_DISK]:
                yield "foreign directories stay as they are", f"on {host.name}"

    def _disks(self, tables: Tables, vm: Vm) -> Findings:
        requests = self._requests[vm.name]
        if requests.is_overruled:
            return
        if vm.state.startswith("CLEANUP") and requests.count("recover-delete", "recover-recreate"):
            self._last_write.pop(vm.oid, None)
        write = self._last_write.get(vm.oid)
        is_ending = vm.state.startswith(("EPILOG", "DONE"))
        is_prepared = vm.host and not is_ending and not vm.state.startswith(("PROLOG", "CLEANUP"))
        for disk in vm.disks:
            path = f"{SYSTEM_DATASTORE}/{vm.oid}/disk.{disk['DISK_ID']}"
            content = self._synced(vm.host, path) if vm.host else None
            if is_prepared and not _has(content):
                yield "no VM is without its disks", f"{vm} lacks {path}"
            if write is None or _has(content, write):
                continue
            if not is_ending or self._is_unsaved(tables, disk, write):
                yield "what a guest wrote is not lost", f"disk {disk['DISK_ID']} of {vm}"

    def _is_unsaved(self, tables: Tables, disk: Mapping[str, str], write: int) -> bool:
        image = tables.images.get(int(disk.get("IMAGE_ID", -1)))
        if image is None or image.findtext("PERSISTENT") != "1" or image_state(image) == "DELETE":
            return False
        return not _has(self._synced(STORAGE_HOST, image.findtext("SOURCE", "")), write)
