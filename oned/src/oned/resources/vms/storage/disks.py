"""Completes (resolves) a VM's DISK attributes, and acquires their images.

A *disk target* is the disk's device name in the guest, such as vda.
"""

from collections.abc import Mapping
from string import ascii_lowercase

from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources import images
from oned.resources.datastores import backends
from oned.resources.images import Image
from oned.resources.images.attributes import OF_DISKS, stays_writable
from oned.resources.vms import attributes
from oned.resources.vms.attributes.storage import NEW_IMAGE_DS
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.resources.vms.storage import forgotten_guests, new_images
from oned.template import Template, Vector
from oned.template.schema import misspelling_hint, nth
from oned.template.types import bare

ATTACHED = "ATTACH_SEQ"
"""The history record that an attach ended. It tells a disk from earlier ones with its DISK_ID."""

DERIVED = (
    *("DISK_ID", "ORDER", "SOURCE", "CLONE", "SAVE", "PERSISTENT", "CLONING", "IMAGE_STATE"),
    *(ATTACHED, *backends.DISK_ITEMS),
    *("DATASTORE", "DATASTORE_ID", "CLUSTER_ID", "TM_MAD", "DISK_TYPE", "ATTACH", "VOLUME_TYPE"),
    *("CLONE_TARGET", "LN_TARGET", "ORIGINAL_SIZE", "SIZE_PREV", "DISK_SNAPSHOT_TOTAL_SIZE"),
)
"""Only the server sets these. They are dropped, not refused: clients copy disks from other VMs."""

_IDE_LETTERS = "abcd"


def resolve(
    draft: Draft, vm: Vm, context: dict[str, str] | None, origin: Origin
) -> list[dict[str, str]]:
    """Remove a new VM's DISKs from its user template, and return them resolved, with IDs and
    targets.

    Their images are acquired, or created for NEW_IMAGE_DS. ``context``, the items of the VM's
    CONTEXT, gets a DISK_ID and a TARGET in place, and its bus is recorded in OS. Warnings go into
    ``origin``. Raises ``Failure`` for an invalid disk.
    """
    disks = []
    written = [disk for disk in vm.template.vectors("DISK") if attributes.items("DISK", disk)]
    for number, items in enumerate(attributes.take(vm, "DISK")):
        vector = nth("DISK", number, len(written))
        with checks.inside(vector), checks.within(f"DISK {number}", is_in_reason=False):
            disks.append(_disk(draft, vm, number, checks.given(items, without=DERIVED), origin))
    system = [disk for disk in disks if _is_system(draft, disk)][:1]
    cdroms = [disk for disk in disks if is_cdrom(disk)]
    others = [disk for disk in disks if disk not in system and disk not in cdroms]
    if context is not None:
        context["DISK_ID"] = str(len(disks))
        cdroms.append(context)
        if _suits_scsi(vm, context, [*system, *others]):
            hardware.set_item(vm, "OS", hardware.SCSI_CONTEXT, "YES")
    _assign_targets(vm, [*system, *cdroms, *others])
    for disk in cdroms:
        _check_cdrom(disk)
    for disk in (*system, *others):
        _check_read_only(draft, vm, disk, written[int(disk["DISK_ID"])], origin)
    return disks


def _suits_scsi(vm: Vm, context: Mapping[str, str], hard_disks: list[dict[str, str]]) -> bool:
    """Return True if a new VM's context CD belongs on SCSI rather than SATA, should it run on q35.

    Cloud kernels have no SATA driver, and Windows has none for virtio-scsi. Unless the context has
    a DEV_PREFIX, an ``hd`` drive or Hyper-V features indicate a guest that reads SATA.
    """
    if prefix := context.get("DEV_PREFIX"):
        return prefix == "sd"
    is_windows = checks.is_yes(hardware.section(vm, "FEATURES"), "HYPERV")
    return not is_windows and not any(map(_is_hd, (context, *hard_disks)))


def _is_hd(disk: Mapping[str, str]) -> bool:
    """Return True if a drive's TARGET, or else its DEV_PREFIX, begins with ``hd``."""
    return (disk.get("TARGET") or disk.get("DEV_PREFIX", "")).startswith("hd")


@checks.inside("DISK")
def resolve_another(
    draft: Draft, vm: Vm, written: Mapping[str, str], origin: Origin
) -> dict[str, str]:
    """Return a validated DISK completed for adding to an existing VM, and acquire its image, if
    any.

    Raises ``Failure`` if it cannot be added, for example because its TARGET is in use.
    """
    present = [dict(disk) for disk in with_context(vm)]
    number = max((int(disk["DISK_ID"]) for disk in present), default=-1) + 1
    items = checks.given(attributes.items("DISK", written), without=DERIVED)
    if NEW_IMAGE_DS in items:
        raise internal_error(
            f"{NEW_IMAGE_DS} is only for a new VM. Run oneimage create, and attach that image",
            attribute=NEW_IMAGE_DS,
        )
    disk = _disk(draft, vm, number, items, origin)
    if "CLONING" in disk:
        raise internal_error(
            f"Cannot acquire image {disk['IMAGE_ID']}, it is locked", attribute="IMAGE_ID"
        )
    if any(other["TARGET"] == disk.get("TARGET") for other in present):
        raise internal_error(f"Target {disk['TARGET']} is already in use.", attribute="TARGET")
    _assign_targets(vm, [*present, disk])
    if is_cdrom(disk):
        _check_cdrom(disk)
    else:
        _check_read_only(draft, vm, disk, written, origin)
    return disk


def context_disk(context: Mapping[str, str]) -> dict[str, str]:
    """Describe the context CD as a DISK."""
    return {"TYPE": "CDROM", "DISK_ID": context["DISK_ID"], "TARGET": context["TARGET"]}


def with_context(vm: Vm) -> list[Mapping[str, str]]:
    """All disks of a resolved VM, including its context CD."""
    return [*vm.spec.vectors("DISK"), *map(context_disk, vm.spec.vectors("CONTEXT"))]


def _check_cdrom(disk: Mapping[str, str]) -> None:
    """Raise ``Failure`` if a CD-ROM has a virtio target."""
    if disk["TARGET"].startswith("vd"):
        raise internal_error(
            f"A CD-ROM cannot be {disk['TARGET']}: use a TARGET with hd or sd",
            attribute="DISK/TARGET",
        )


def _check_read_only(
    draft: Draft, vm: Vm, disk: dict[str, str], written: Mapping[str, str], origin: Origin
) -> None:
    """Raise ``Failure`` for a read-only disk on IDE or SATA, which do not support that.

    The exception is an hdX disk whose READONLY, in the user's DISK (``written``) or in its image,
    is another word for YES. Stored templates have such disks, so ``disk`` is made writable instead.
    Warnings about that, and about the image's attributes, go into ``origin``.
    """
    image = draft.edit(Image, int(disk["IMAGE_ID"])).template if "IMAGE_ID" in disk else Template()
    origin.warnings.extend(
        f"Image of {disk['TARGET']}: {warning}" for warning in OF_DISKS.warnings(image)
    )
    source = written if written.get("READONLY") else image
    if is_read_only(disk) and bus(vm, disk) in {"ide", "sata"}:
        fault = f"The read-only disk {disk['TARGET']} needs virtio: set DEV_PREFIX=vd"
        if not stays_writable(source):
            raise internal_error(fault, attribute="DISK/TARGET")
        disk["READONLY"] = "NO"
        origin.warnings.append(f"READONLY is ignored: {fault}")


def has_image(disk: Mapping[str, str]) -> bool:
    return bool(disk.get("IMAGE_ID") or disk.get("IMAGE"))


def is_cdrom(disk: Mapping[str, str]) -> bool:
    return disk.get("TYPE") in backends.CDROM_TYPES


def is_read_only(disk: Mapping[str, str]) -> bool:
    """Return True if the disk's READONLY is YES, ignoring case.

    A stored disk with another word for YES counts as writable, as its guest has always seen it.
    """
    return disk.get("READONLY", "").upper() == "YES"


def total_mb(disk: Mapping[str, str]) -> int:
    """The size of a disk with its snapshots, each at its full size."""
    return int(disk["SIZE"]) + int(disk.get("DISK_SNAPSHOT_TOTAL_SIZE", 0))


def file_name(disk: Mapping[str, str]) -> str:
    """Return the file name of a disk or the context CD in the VM's directory, such as
    ``disk.0``.
    """
    return f"disk.{disk['DISK_ID']}"


def bus(vm: Vm, disk: Mapping[str, str]) -> str:
    """Return "virtio", "scsi", "sata" or "ide" for a disk, from its TARGET and the machine type."""
    prefix = disk["TARGET"][:2]
    if prefix == "vd":
        return "virtio"
    if hardware.is_arm(vm):
        return "scsi"
    if hardware.is_q35(vm) and (prefix == "hd" or is_cdrom(disk)):
        return _sd_bus(vm) if _is_scsi_context(vm, disk) else "sata"
    return "ide" if prefix == "hd" else _sd_bus(vm)


def _sd_bus(vm: Vm) -> str:
    """Return the bus of the VM's ``sd`` disks: "scsi" or "sata"."""
    return hardware.effective(vm, "OS").get("SD_DISK_BUS", "scsi")


def _is_scsi_context(vm: Vm, disk: Mapping[str, str]) -> bool:
    """Return True for the context CD of a VM that has the item ``hardware.SCSI_CONTEXT``."""
    if hardware.SCSI_CONTEXT not in hardware.section(vm, "OS"):
        return False
    return disk["DISK_ID"] == hardware.section(vm, "CONTEXT").get("DISK_ID")


def check_targets(vm: Vm) -> None:
    """Raise ``Failure`` if two disks share a TARGET, or one is beyond the four that IDE has."""
    _assign_targets(vm, [dict(disk) for disk in with_context(vm)])


def _is_system(draft: Draft, disk: Mapping[str, str]) -> bool:
    """Return True if the disk has an image of type OS."""
    return "IMAGE_ID" in disk and draft.edit(Image, int(disk["IMAGE_ID"])).type == images.Type.OS


def _disk(
    draft: Draft, vm: Vm, number: int, disk: dict[str, str], origin: Origin
) -> dict[str, str]:
    """Return a DISK completed with the ID ``number``, defaults and its image's attributes.

    Acquires or creates the image, and copies a persistent one's snapshots into the VM. ``disk`` is
    modified. Raises ``Failure`` if it is invalid.
    """
    disk["DISK_ID"] = str(number)
    if NEW_IMAGE_DS in disk:
        disk = new_images.create_empty(draft, vm, disk)
    if has_image(disk):
        disk = images.acquire(draft, vm, disk)
        forgotten_guests.check(draft, int(disk["IMAGE_ID"]))
        if "ORIGINAL_NEXT_SNAPSHOT" in disk:
            vm.snapshots[number] = draft.edit(Image, int(disk["IMAGE_ID"])).snapshots
        disk = attributes.items("DISK", disk)
    else:
        _volatile(vm, disk, origin)
    if not is_cdrom(disk):
        disk.setdefault("DEV_PREFIX", draft.call.config.default_device_prefix)
    if disk.get("IO") == "native" and disk.setdefault("CACHE", "none") not in {
        "none",
        "directsync",
    }:
        raise internal_error("IO=native needs CACHE=none or CACHE=directsync", attribute="IO")
    if disk.get("SERIAL", "").lower() == "auto":
        disk["SERIAL"] = f"{vm.oid}-{number}"
    return disk


def _has_increments(vm: Vm) -> bool:
    """Return True if the VM has incremental backups, or is being created with that mode."""
    mode = (vm.template.vector("BACKUP_CONFIG") or Vector()).get("MODE", "")
    return vm.backups.is_incremental or vm.backups.chain >= 0 or mode.upper() == "INCREMENT"


def _volatile(vm: Vm, disk: dict[str, str], origin: Origin) -> None:
    """Validate a disk without an image, and fill in its FORMAT, DRIVER and other items in place.

    The default format is raw, unless that would end the VM's incremental backups.
    """
    kind = disk["TYPE"] = bare(disk.get("TYPE", ""))
    if kind.lower() not in {"fs", "swap"}:
        hint = misspelling_hint(disk, "IMAGE", "IMAGE_ID", "TYPE")
        raise internal_error(
            f"Unknown disk type {kind[:20]}. Set IMAGE, IMAGE_ID, TYPE=fs or TYPE=swap{hint}",
            attribute="TYPE",
        )
    if "SIZE" not in disk:
        raise internal_error("A volatile disk needs a SIZE in MB", attribute="SIZE")
    if file_system := attributes.FILE_SYSTEM.read(disk.get("FORMAT", ""), ""):
        del disk["FORMAT"]  # its meaning before OpenNebula 6
        disk.setdefault("FS", file_system)
        origin.warnings.append(f"DISK {disk['DISK_ID']}: FORMAT = {file_system} is read as FS.")
    default = "qcow2" if _has_increments(vm) else "raw"
    disk["FORMAT"] = (
        "raw" if kind.lower() == "swap" else disk.get("FORMAT", disk.get("DRIVER", default))
    )
    checks.validate(attributes.VOLATILE_DISK, disk)
    disk |= checks.given(attributes.VOLATILE_DISK.canonical(disk))
    disk |= {"DRIVER": disk["FORMAT"], "DISK_TYPE": "FILE", "SAVE": "NO"}


def _assign_targets(vm: Vm, disks: list[dict[str, str]]) -> None:
    """Give each disk without a TARGET the lowest free one, such as vdb, in the list's order.

    Raises ``Failure`` for a duplicate, or an IDE target beyond hdd.
    """
    taken: set[str] = set()
    for disk in sorted(disks, key=lambda disk: not disk.get("TARGET")):
        prefix = disk.get("DEV_PREFIX") or ("sd" if hardware.is_express(vm) else "hd")
        free = (prefix + letter for letter in ascii_lowercase if prefix + letter not in taken)
        target = disk["TARGET"] = disk.get("TARGET") or next(free)
        if target in taken:
            raise internal_error(
                f"Two disks have defined the same target {target}", attribute="DISK/TARGET"
            )
        if bus(vm, disk) == "ide" and target[2] not in _IDE_LETTERS:
            raise internal_error(
                f"IDE has only hda to hdd, not {target}: set DEV_PREFIX to sd or vd",
                attribute="DISK/TARGET",
            )
        taken.add(target)
