"""Decides how a VM's disks are stored, how much space they take, and how hosts find them."""

from collections.abc import Iterable, Mapping, MutableMapping

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.calls.failures import Code, action_error, not_supported, transient
from oned.model.common import checks
from oned.model.tables.orders import DUMMY
from oned.resources import images
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.attributes import COMPATIBLE, IDS
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.datastores.backends.interface import Source
from oned.resources.images import Image
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files
from oned.resources.vms.storage.disks import file_name, is_cdrom, is_read_only, total_mb
from oned.template import Vector

_MODE = "TM_MAD_SYSTEM"


def check_local_copies(vm: Vm) -> None:
    """Raise ``Failure`` if TM_MAD_SYSTEM asks for a local copy of an image that cannot have one.

    That applies to images on shared block storage, such as Ceph, whose disks cannot be files.
    """
    for disk in vm.spec.vectors("DISK"):
        backend = backends.of_disk(disk)
        mode = (disk.get(_MODE) or vm.spec.get(_MODE)).lower()
        if backend.shares_volumes and not BY_TM_MAD.get(mode, backend).shares_volumes:
            raise not_supported(f"{_MODE} {mode} for the {backend.title} image {disk['IMAGE_ID']}")


def bind(draft: Draft, vm: Vm, datastore: Datastore) -> None:
    """Bind all disks of a VM that is being deployed, and set its TM_MAD_SYSTEM if it has none.

    On shared storage, their size is deducted from the datastore's free space. This may change the
    VM's quota usage. Raises ``Failure`` if the datastore is incompatible.
    """
    if reason := _wrong_mode(vm, datastore):
        raise action_error(reason)
    if _MODE not in vm.spec:  # OpenNebula's schema requires it
        vm.spec.set(_MODE, "local" if datastore.tm_mad == DUMMY else datastore.tm_mad)
    disks = vm.spec.vectors("DISK")
    vm.spec.remove("DISK")
    for disk in disks:
        bound = dict(disk.items())
        bind_disk(draft, vm, bound, datastore)
        vm.spec.add("DISK", disk if bound.items() == disk.items() else Vector(bound))


def bind_disk(draft: Draft, vm: Vm, disk: MutableMapping[str, str], datastore: Datastore) -> None:
    """Bind a new DISK in place, and deduct its size from the free space of shared storage.

    Later changes of the datastore's settings then do not affect the disk. Raises ``Failure`` if the
    datastore is incompatible.
    """
    if reason := incompatibility([disk], datastore):
        raise action_error(reason)
    describe(draft.call, vm, disk, datastore)
    if "IMAGE_ID" not in disk:
        disk.update(datastore.disk_defaults | checks.given(disk))
        disk.pop("TM_MAD", None)  # that of a recreated VM's former datastore
    size_mb = system_mb([disk])
    if datastore.backend.shares_directories if is_in_directory(disk) else size_mb:
        draft.edit(Datastore, datastore.oid).debit(size_mb)


def describe(call: Call, vm: Vm, disk: MutableMapping[str, str], datastore: Datastore) -> None:
    """Set the items of ``disk`` that describe its volume in a system datastore, such as FORMAT."""
    backend = backends.of_disk(disk)
    image = image_of(call, disk)
    disk.pop("VOLUME_TYPE", None)
    if image and disk.get("FORMAT"):  # The former file of an imported disk may have had another.
        disk.update(FORMAT=image.format, DRIVER=image.format)
    if image:
        source = Source(image.format, lambda: call.view(Datastore, image.datastore_id))
        backend.bind(disk, vm.oid, datastore, source)
    else:
        backend.unbind(disk)
        datastore.backend.bind(disk, vm.oid, datastore, None)
        datastore.backend.join(disk, vm.spec.vectors("DISK"))


@WRITTEN.of(Vm)
def _name_datastore(draft: Draft, vm: Vm) -> None:
    """Write the name, ID, TM_MAD and clusters of its system datastore into each volatile DISK.

    This runs whenever a VM is stored, so it follows the disks that a migration moves. Does nothing
    for a VM that was never deployed.
    """
    if vm.record is None:
        return
    disks = vm.spec.vectors("DISK")
    named = [
        vector if "IMAGE_ID" in vector else _located(draft.call, vector, vm.record.ds_id)
        for vector in disks
    ]
    if named != disks:
        vm.spec.remove("DISK")
        for disk in named:
            vm.spec.add("DISK", disk)


def _located(call: Call, disk: Vector, system_id: int) -> Vector:
    """Return a volatile DISK with the name, ID, driver and clusters of its current datastore.

    A disk outside the VM's directory stays in the datastore that it was created in.
    """
    oid = str(system_id) if is_in_directory(disk) else disk.get("DATASTORE_ID", str(system_id))
    is_current = "TM_MAD" in disk and disk.get("DATASTORE_ID") == oid
    if is_current or not (datastore := Datastore.load(call.reader, int(oid))):
        return disk
    items = {"DATASTORE": datastore.name, "DATASTORE_ID": oid, "TM_MAD": datastore.tm_mad}
    return Vector({**disk, **items, "CLUSTER_ID": ",".join(map(str, sorted(datastore.clusters)))})


def refusal(vm: Vm, datastore: Datastore) -> str:
    """Return why a system datastore cannot take a VM now, or "" if it can."""
    if stored_files.is_stored(vm):
        return stored_files.datastore_refusal(vm, datastore)
    disks = vm.spec.vectors("DISK")
    return _wrong_mode(vm, datastore) or lack_of_space(disks, datastore)


def lack_of_space(disks: Iterable[Mapping[str, str]], datastore: Datastore) -> str:
    """Return why the disks do not fit into a system datastore at full size, or "" if they do.

    Local storage is not checked here: it is part of a host's capacity.
    """
    if not datastore.has_own_space:
        return ""
    disks = [disk for disk in disks if not is_on_host(disk, datastore)]
    if not datastore.total_mb:
        return (
            f"System datastore {datastore.oid} is not measured yet."
            f" See: onedatastore show {datastore.oid}"
        )
    if system_mb(disks) > datastore.available_mb:
        return f"Not enough space in system datastore {datastore.oid}"
    return ""


def is_native(vm: Vm, datastore: Datastore) -> bool:
    """Return True if no disk of the VM prefers another backend than that of ``datastore``.

    A disk prefers the backend of its TM_MAD_SYSTEM, or else of its image's TM_MAD.
    """
    drivers = (
        disk.get(_MODE) or (disk.get("TM_MAD", "") if "IMAGE_ID" in disk else "")
        for disk in vm.spec.vectors("DISK")
    )
    return all(_suits(driver, datastore) for driver in drivers)


def rank(vm: Vm, datastore: Datastore) -> tuple[bool, bool, int]:
    """Return a sort key that puts the best system datastore for the VM first."""
    return bool(_wrong_mode(vm, datastore)), not is_native(vm, datastore), datastore.oid


def incompatibility(disks: Iterable[Mapping[str, str]], datastore: Datastore) -> str:
    """Return why the image of one of the disks excludes this system datastore, or ""."""
    for disk in disks:
        is_choosy = "IMAGE_ID" in disk and backends.of_disk(disk).needs_own_system_datastore
        if is_choosy and not _suits(disk["TM_MAD"], datastore):
            return (
                f"Image {disk['IMAGE_ID']} needs a system datastore with TM_MAD {disk['TM_MAD']},"
                f" but {datastore.oid} has {datastore.tm_mad}"
            )
        if COMPATIBLE in disk and datastore.oid not in IDS.read(disk[COMPATIBLE], [datastore.oid]):
            return (
                f"System datastore {datastore.oid} is not in {COMPATIBLE} of datastore"
                f" {disk.get('DATASTORE_ID')}"
            )
    return ""


def _wrong_mode(vm: Vm, datastore: Datastore) -> str:
    """Return why the VM's TM_MAD_SYSTEM or its images exclude a system datastore, or ""."""
    if _suits(mode := vm.spec.get(_MODE), datastore):
        return incompatibility(vm.spec.vectors("DISK"), datastore)
    return f"{_MODE} is {mode}, but system datastore {datastore.oid} has TM_MAD {datastore.tm_mad}"


def _suits(driver: str, datastore: Datastore) -> bool:
    """Return True if a TM_MAD belongs to the datastore's backend, or is empty or unknown."""
    return BY_TM_MAD.get(driver.lower(), datastore.backend) == datastore.backend


def is_in_place(disk: Mapping[str, str]) -> bool:
    """Return True if the guest uses the disk's image directly, not a copy or a clone."""
    return disk.get("LN_TARGET") == "NONE" and disk.get("CLONE") == "NO"


def is_thick(disk: Mapping[str, str]) -> bool:
    """Whether a disk is allocated in full. Some backends ignore SPARSE, as in OpenNebula."""
    is_sparse = checks.is_yes(disk, "SPARSE", default=True)
    is_wanted = not (is_sparse or is_cdrom(disk) or is_read_only(disk))
    return is_wanted and backends.of_disk(disk).can_preallocate


def is_cloned_beside_image(disk: Mapping[str, str]) -> bool:
    """Return True if the disk is a clone in its image's datastore, not in the system datastore."""
    return backends.of_disk(disk).disk_type.clones_beside_image and disk.get("CLONE") == "YES"


def is_in_directory(disk: Mapping[str, str]) -> bool:
    """Whether a DISK is in the VM's directory, and is moved, stored and deleted with it."""
    return backends.of_disk(disk).disk_type.is_in_directory


def files(disks: Iterable[Mapping[str, str]]) -> list[Mapping[str, str]]:
    """The disks that are in the VM's directory."""
    return list(filter(is_in_directory, disks))


def is_active_on_one_host(vm: Vm) -> bool:
    """Return True if a disk of the VM must be released by one host before another can use it."""
    return any(backends.of_disk(it).is_active_on_one_host for it in vm.spec.vectors("DISK"))


def is_on_shared_storage(call: Call, vm: Vm) -> bool:
    """Return True if other hosts can reach the disks of a deployed VM when its own host has failed.

    Beside shared disks, local CD-ROMs are allowed, since they can be copied again.
    """
    if call.view(Datastore, vm.current_history.ds_id).backend.shares_directories:
        return True
    disks = vm.spec.vectors("DISK")
    on_host = [disk for disk in disks if not backends.of_disk(disk).shares_volumes]
    return len(on_host) < len(disks) and all(map(is_cdrom, on_host))


def system_mb(disks: Iterable[Mapping[str, str]]) -> int:
    """The size to which these disks can grow in a system datastore."""
    return sum(
        total_mb(disk) for disk in disks if not (is_in_place(disk) or is_cloned_beside_image(disk))
    )


def host_mb(disks: Iterable[Mapping[str, str]], datastore: Datastore) -> int:
    """Return the MB that the disks need on the host's local storage, with this system datastore."""
    return sum(total_mb(disk) for disk in disks if is_on_host(disk, datastore))


def is_on_host(disk: Mapping[str, str], datastore: Datastore) -> bool:
    """Whether a disk is stored on its VM's host. The DISK need not be bound yet."""
    if "IMAGE_ID" in disk:
        return not (datastore.backend.shares_directories or backends.of_disk(disk).shares_volumes)
    return not datastore.backend.shares_volumes


def image_of(call: Call, disk: Mapping[str, str]) -> Image | None:
    """Return a disk's image as it is now, or None for a volatile disk.

    It may have facts that the DISK lacks, such as the format of an image that was still being
    imported when the VM was created.
    """
    return call.view(Image, int(disk["IMAGE_ID"])) if "IMAGE_ID" in disk else None


def reference(call: Call, disk: Mapping[str, str]) -> Disk:
    """Return the description of a bound DISK's volume that the host's agent needs."""
    backend = backends.of_disk(disk)
    image = image_of(call, disk)
    filesystem = "swap" if disk["TYPE"].lower() == "swap" else disk.get("FS", "")
    volume = Disk(
        name=file_name(disk),
        source=images.location(call, image) if image else None,
        format=disk.get("FORMAT") or (image.format if image else "raw"),
        size_mb=int(disk["SIZE"]),
        filesystem="" if image else filesystem,
    )
    if is_thick(disk):
        volume["is_thick"] = True
    if not is_in_directory(disk):
        # With the datastore's present settings. Those that a DISK shows may be old, or a user's.
        datastore = call.view(Datastore, int(disk["DATASTORE_ID"]))
        volume["volume"] = backend.locate(datastore, disk[backend.volume_item])
        volume["is_cdrom"] = is_cdrom(disk)
        if image and image.format not in ("", volume["format"]):
            volume["source_format"] = image.format
    if is_in_place(disk):
        volume["kind"] = "link"
    else:
        backend.plan_creation(disk, image.snapshots.ids if image else [], volume)
    return volume


def save_target(call: Call, disk: Mapping[str, str]) -> Location | None:
    """Return the location of the image that a disk must be copied back to, or None if none."""
    if checks.is_yes(disk, "SAVE") and not is_in_place(disk) and (image := image_of(call, disk)):
        return images.location(call, image)
    return None


def check_saving(call: Call, disks: Iterable[Mapping[str, str]]) -> None:
    """Raise a transient ``Failure`` if a disk must be copied back to an image that is not ready.

    That is an image imported from OpenNebula whose qcow2 layers are still being separated.
    """
    for disk in disks:
        if save_target(call, disk) and (image := image_of(call, disk)):
            if image.is_locked and image.snapshots.next_id:
                raise transient(
                    f"Image {image.oid} is still being adopted. Try again later", Code.ACTION
                )


def add_source(node: etree._Element, machine: Machine, volume: Disk) -> None:
    """Add the source of ``volume``, with its entire backing chain, to the libvirt ``<disk>``
    ``node``.
    """
    backends.of_order(volume).add_source(node, machine, volume)
