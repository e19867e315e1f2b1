"""A listed backup is on the storage host's disk, and its chain gives what the guest had written."""

from xml.etree import ElementTree as ET

from proof.sim.cloud import volumes
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.facets.backups import joined
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.cloud.operations.backups import VAULT, newest
from proof.sim.cloud.storage import STORAGE_HOST
from proof.sim.cloud.tables import ids, image_state, is_backup, is_in_place, number


def after_entry(evidence: Evidence) -> Findings:
    for oid, image in evidence.tables.images.items():
        if not is_backup(image) or not image.findtext("SOURCE") or image_state(image) == "DELETE":
            continue
        for disk in ids(image, "BACKUP_DISK_IDS"):
            if not (chain := _chain(evidence, image, disk)):
                yield "a listed backup exists", f"disk {disk} of image {oid}"
            for at, link in enumerate(chain):
                if link.base != (joined(chain[:at]).writes if at else ()):
                    yield "an increment fits its parent", f"number {at} of image {oid}"


def unfinished(evidence: Evidence) -> Findings:
    for vm, _ in evidence.tables.backups:
        yield "every backup ends", f"VM {vm}"


def at_rest(evidence: Evidence) -> Findings:
    tables = evidence.tables
    for vm, _, domain in evidence.domains():
        if domain.backup and not evidence.requests[vm.name].is_forgotten:
            yield "no freeze or copy is left over", str(vm)
    for vm in tables.live_vms:
        requests = evidence.requests[vm.name]
        if requests.calls[-1:] == ["restore"] and not requests.may_abort and vm.disks:
            disk, image = vm.disks[0], tables.images.get(newest(vm))
            path = f"{DATASTORES}/{vm.datastore}/{vm.oid}/disk.{disk['DISK_ID']}"
            path = volumes.name_of(disk) or (disk["SOURCE"] if is_in_place(disk) else path)
            files = evidence.hosts[vm.host].files
            found = files.read(volumes.path_of(files, path), synced=True)
            chain = [] if image is None else _chain(evidence, image, int(disk["DISK_ID"]))
            if chain and not (
                isinstance(found, DiskImage) and found.writes == joined(chain).writes
            ):
                yield "a restored disk equals its backup", str(vm)


def _chain(evidence: Evidence, image: ET.Element, disk: int) -> list[DiskImage]:
    """Read the synced files of a disk; none if one is missing."""
    (vm,) = (vm for owner, vm in evidence.tables.image_users if owner == number(image, "ID"))
    links = [(number(it, "ID"), it.findtext("SOURCE")) for it in image.iterfind("*/INCREMENT")]
    files, chain = evidence.hosts[STORAGE_HOST].files, []
    for increment, source in links or [(0, image.findtext("SOURCE"))]:
        path = f"{DATASTORES}/{VAULT}/{vm}/{source}/disk.{disk}.{increment}"
        found = files.read(path, synced=True)
        if not (isinstance(found, DiskImage) and found.complete):
            return []
        chain.append(found)
    return chain
