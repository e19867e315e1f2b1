"""Gives each disk and image a marker of its own, and reads all markers from the hosts' files.

A marker is a negative write, so it goes wherever a guest's data would: into snapshots, saved
images and increments.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import count

from proof.sim.cloud import volumes
from proof.sim.cloud.checks.snapshots import path_of, read
from proof.sim.cloud.files import Content, DiskImage
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.cloud.operations.backups import VAULT
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import is_backup, number
from proof.sim.cloud.world import CloudWorld

Place = tuple[str | int, ...]
"""``("vm", VM, DISK, PART)``, ``("image", ID, PART)`` or ``("backup", ID, FILE)``.

A part is ``NOW`` or the ID of a snapshot. A shorter tuple stands for all that begin with it.
"""

NOW = "now"


def _marker(content: Content | None) -> int | None:
    writes = content.writes if isinstance(content, DiskImage) else ()
    return next((it for it in reversed(writes) if it < 0), None)


class Markers:
    """The markers of a zone at rest, whose VMs are all on hosts."""

    def __init__(self, world: CloudWorld) -> None:
        self._world = world
        self._numbers = count(-10, -1)
        self._marked_images: set[int] = set()

    def renew(self) -> None:
        """Write a new marker to each disk, and a first one to each new image."""
        tables = self._world.judge.tables
        for oid, image in tables.images.items():
            if oid not in self._marked_images and not is_backup(image):
                self._marked_images.add(oid)
                self._write(STORAGE_HOST, image.findtext("SOURCE", ""))
        for vm in tables.live_vms:
            for disk in vm.disks:
                self._write(vm.host, path_of(vm, disk))

    def read(self) -> dict[Place, int]:
        return {place: it for place, content in self._contents() if (it := _marker(content))}

    def _write(self, host: str, path: str) -> None:
        files = self._world.hosts[host].files
        file = files.open(volumes.path_of(files, path))
        assert isinstance(file.content, DiskImage)
        writes = (*file.content.writes, next(self._numbers))
        file.content = file.synced = replace(file.content, writes=writes)

    def _contents(self) -> Iterator[tuple[Place, Content | None]]:
        tables = self._world.judge.tables
        for vm in tables.live_vms:
            for disk in vm.disks:
                listed = vm.xml.iterfind(f"SNAPSHOTS[DISK_ID='{disk['DISK_ID']}']/SNAPSHOT")
                place, ids = (
                    ("vm", vm.oid, int(disk["DISK_ID"])),
                    [number(it, "ID") for it in listed],
                )
                yield from self._parts(place, vm.host, path_of(vm, disk), ids)
        saved_vms = {row[0]: row[1] for row in tables.image_users}
        for oid, image in tables.images.items():
            source = image.findtext("SOURCE", "")
            if not is_backup(image):
                ids = [number(it, "ID") for it in image.iterfind("SNAPSHOTS/SNAPSHOT")]
                yield from self._parts(("image", oid), STORAGE_HOST, source, ids)
                continue
            for each in [it.text for it in image.iterfind("*/INCREMENT/SOURCE")] or [source]:
                directory = f"{DATASTORES}/{VAULT}/{saved_vms[oid]}/{each}"
                for path, file in self._world.hosts[STORAGE_HOST].files.walk(directory):
                    yield ("backup", oid, path), file.synced

    def _parts(
        self, place: Place, host: str, path: str, snapshots: list[int]
    ) -> Iterator[tuple[Place, Content | None]]:
        files = self._world.hosts[host].files
        yield (*place, NOW), read(files, path)
        for each in snapshots:
            yield (*place, each), read(files, f"{path}.snap/{each}")
