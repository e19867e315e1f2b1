"""Sizes and snapshots in the tables are those of the synced files."""

from xml.etree import ElementTree as ET

from proof.sim.cloud import ceph, lvm, volumes
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.files import DiskImage, FileSystem
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import Vm, image_state, is_in_place, number

_EXISTS = "a listed snapshot exists"
_SIZE = "a disk has its listed size"


def after_entry(evidence: Evidence) -> Findings:
    for vm in evidence.tables.live_vms:
        is_stable = vm.state in ("RUNNING", "POWEROFF", "SUSPENDED")
        if is_stable and not evidence.requests[vm.name].is_overruled:
            for disk in vm.disks:
                yield from _disk(evidence, vm, disk)
    if any(it.is_overruled for it in evidence.requests.values()):
        return
    files = evidence.hosts[STORAGE_HOST].files
    for oid, image in evidence.tables.images.items():
        path = image.findtext("SOURCE", "")
        if image_state(image) == "READY" and (content := read(files, path)):
            yield from _snapshots(files, path, image.findall("SNAPSHOTS/SNAPSHOT"))
            if content.size_mb < number(image, "SIZE"):
                yield _SIZE, f"image {oid} has {content.size_mb} MB"
            if content.internal and not any(it.may_abort for it in evidence.requests.values()):
                yield "a released image has no system snapshots", f"image {oid}"
            if content.external:
                yield "an image has no backing file", f"image {oid}"


def at_rest(evidence: Evidence) -> Findings:
    for vm, _, domain in evidence.domains():
        if (domain.is_frozen or domain.mirrors) and not evidence.requests[vm.name].is_forgotten:
            yield "no freeze or copy is left over", str(vm)
    for vm in evidence.tables.vms.values():
        requests, event = evidence.requests[vm.name], ("snapshot-revert", f"one-{vm.oid}")
        reverts = sum(host.events.count(event) for host in evidence.hosts.values())
        if reverts > requests.count("snapshot-revert"):
            yield "no VM is reverted more often than requested", str(vm)
        if requests.calls[-1:] == ["disk-snapshot-revert"] and not requests.may_abort:
            files, path = evidence.hosts[vm.host].files, path_of(vm, vm.disks[0])
            active = vm.xml.findtext("SNAPSHOTS/SNAPSHOT[ACTIVE]/ID")
            if read(files, path) != read(files, f"{path}.snap/{active}"):
                yield "a reverted disk equals its snapshot", str(vm)


def _disk(evidence: Evidence, vm: Vm, disk: dict[str, str]) -> Findings:
    files, path = evidence.hosts[vm.host].files, path_of(vm, disk)
    if (content := read(files, path)) is None:
        return  # ``storage`` checks that
    # A discarded VM may leave a persistent image larger than the tables know.
    listed = int(disk["SIZE"])
    if content.size_mb < listed or (content.size_mb > listed and "PERSISTENT" not in disk):
        yield _SIZE, f"{path} has {content.size_mb} MB"
    snapshots = vm.xml.findall(f"SNAPSHOTS[DISK_ID='{disk['DISK_ID']}']/SNAPSHOT")
    yield from _snapshots(files, path, snapshots)
    for name in vm.xml.iterfind("TEMPLATE/SNAPSHOT/HYPERVISOR_ID"):
        is_original = disk["DISK_ID"] == "0" and not evidence.requests[vm.name].count("disk-detach")
        if (is_original and all(it.name != name.text for it in content.internal)) or not files.read(
            f"{_directory(vm)}/{name.text}.xml", synced=True
        ):
            yield _EXISTS, f"{name.text} of {vm}"


def _snapshots(files: FileSystem, path: str, snapshots: list[ET.Element]) -> Findings:
    for snapshot in snapshots:
        content = read(files, file := f"{path}.snap/{number(snapshot, 'ID')}")
        if content is None or content.size_mb < number(snapshot, "SIZE"):
            yield _EXISTS, file


def _directory(vm: Vm) -> str:
    return f"{DATASTORES}/{vm.datastore}/{vm.oid}"


def path_of(vm: Vm, disk: dict[str, str]) -> str:
    if name := volumes.name_of(disk):
        return name
    return disk["SOURCE"] if is_in_place(disk) else f"{_directory(vm)}/disk.{disk['DISK_ID']}"


def read(files: FileSystem, path: str) -> DiskImage | None:
    """Read a file or a volume. For both, ``.snap/ID`` names a snapshot."""
    volume, _, snapshot = path.partition(".snap/")
    if snapshot and volumes.is_logical(volume):
        content = files.read(f"{lvm.ROOT}/{lvm.snapshot_name(volume, snapshot)}")
    elif snapshot and isinstance(image := files.find(ceph.path_of(volume)), ceph.RbdImage):
        content = image.snapshots.get(snapshot)
    else:
        content = files.read(volumes.path_of(files, path), synced=True)
    return content if isinstance(content, DiskImage) and content.complete else None
