"""Interprets and updates the DISK attributes of a VM that was imported from OpenNebula.

A DISK keeps the drivers that created it, whatever its datastores and its image say today. And
OpenNebula's upgrades do not rewrite VMs, so an old DISK lacks the items of later versions.

``home`` is the datastore of a disk's image, and ``system`` is the VM's system datastore.
"""

from collections.abc import Iterator, Mapping

from oned.model.tables.orders import DUMMY
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.backends import BY_TM_MAD, LOCAL
from oned.resources.images import Image
from oned.resources.vms.storage import disks, volumes
from oned.template.types import bare

Items = Mapping[str, str]

FORMATS = ("raw", "qcow2")
FILE_SYSTEMS = ("ext2", "ext3", "ext4", "xfs")
_RAW = (*FILE_SYSTEMS, "btrfs", "jfs", "reiserfs", "ntfs", "vfat", "swap", "save_as")
_TYPES = {"FS", "SWAP", *backends.CDROM_TYPES, *(it.disk_type.name for it in backends.ALL)}
_COPYING = ("ssh", "local")
_REPLACE = "Save it with 'onevm disk-saveas' if you need its data, and detach it."
_RELINK = "Detach it, and attach its image again, with TM_MAD_SYSTEM=ssh if that is shared."


def read_format(text: str) -> str:
    """Return a disk format in lower case, with "raw" in place of a file system's name.

    Before OpenNebula 6.0, a format could name the file system in a raw file.
    """
    text = bare(text).lower()
    return "raw" if text in _RAW else text


def renamed(disk: Items, home: Datastore | None) -> Items:
    """Return the DISK with the TM_MAD of ``home``, if that driver has superseded the DISK's own.

    Otherwise return it unchanged.
    """
    if home and disk.get("TM_MAD") in home.backend.imports.former_drivers:
        return {**disk, "TM_MAD": home.tm_mad}
    return disk


def updated(given: Items, image: Image | None) -> dict[str, str]:
    """Return a copy of the DISK ``given`` with the items that a current OpenNebula writes.

    ``image`` is None for a volatile disk. FORMAT is set to the format with which the guest is
    started: that of DRIVER, or a guess if there is no DRIVER. A clone loses PERSISTENT, and its
    SAVE is turned off.
    """
    disk = dict(given)
    disk.setdefault("TYPE", "FILE")
    for backend in backends.ALL:
        backend.recognize(disk)
    written = disk.get("FORMAT", "").lower()
    if image is None and written in FILE_SYSTEMS:
        disk.setdefault("FS", written)
    if actual := read_format(disk.get("DRIVER") or written or (image.format if image else "raw")):
        disk |= {"FORMAT": actual, "DRIVER": actual} if disk.get("DRIVER") else {"FORMAT": actual}
    if image:
        for key, value in (("SIZE", image.size), ("DATASTORE_ID", image.datastore_id)):
            disk.setdefault(key, str(value))
        disk.setdefault("CLONE", "NO" if image.persistent or disks.is_cdrom(disk) else "YES")
    # A user's PERSISTENT stays in the DISK of a clone, and 4.x set SAVE to save it as a new image.
    if disk.get("CLONE") != "NO":
        disk.pop("PERSISTENT", None)
        disk |= {"SAVE": "NO"} if "SAVE" in disk else {}
    return disk


def was_shared(disk: Items) -> bool:
    """Return True if the disk's drivers share its image's file, by a link or a thin clone."""
    drivers = (disk.get("TM_MAD", ""), disk.get("TM_MAD_SYSTEM") or disk.get("TM_MAD", ""))
    is_shared = all(BY_TM_MAD.get(it.lower(), LOCAL).shares_directories for it in drivers)
    return is_shared and disk.get("LN_TARGET", "NONE") == "NONE"


def is_image_itself(disk: Items) -> bool:
    """Return True if the guest uses the image's own file or volume, not a copy."""
    return was_link(disk) if volumes.is_in_directory(disk) else volumes.is_in_place(disk)


def was_link(disk: Items) -> bool:
    """Return True if the disk is a link to its image's file, not a copy or a clone."""
    return was_shared(disk) and disk.get("CLONE") == "NO"


def is_plain_cdrom(disk: Items) -> bool:
    """Return True for a raw CD-ROM.

    Its file never changes and has no backing chain, so a link is as good as a copy.
    """
    return disks.is_cdrom(disk) and disk.get("FORMAT") == "raw"


def obstacles(disk: Items, home: Datastore | None, system: Datastore) -> Iterator[tuple[str, str]]:
    """Yield (problem, remedy) for each reason why OneZone cannot take over an imported disk.

    ``disk`` must be a result of ``updated``. Disks of dummy drivers and of read-only datastores are
    not checked.
    """
    name = f"DISK {disk['DISK_ID']}"
    driver = disk.get("TM_MAD", system.tm_mad)
    if DUMMY in (driver, system.tm_mad) or system.read_only or (home and home.read_only):
        return
    backend = backends.of_disk(disk)
    place = home or system
    formats = (backend.only_format,) if backend.only_format else FORMATS
    is_copy = disk.get("TM_MAD_SYSTEM", "").lower() in _COPYING
    if driver.lower() not in BY_TM_MAD or disk["TYPE"].upper() not in _TYPES:
        yield f"{name} was created with TM_MAD {driver} and TYPE {disk['TYPE']}", _REPLACE
    elif disk.get("FORMAT", "raw") not in formats:
        yield f"{name} is a {disk['TYPE']} disk in the format {disk['FORMAT']}", _REPLACE
    elif home and is_copy and not home.backend.disk_type.is_in_directory:
        problem = f"{name} is a local copy of an image on {home.backend.title}"
        yield problem, "Save it as an image, and use that."
    elif backend.disk_type != place.backend.disk_type:
        # A volatile disk may be a file in any system datastore.
        if home or not backend.disk_type.is_in_directory:
            yield f"{name} was created with another driver than {_driver_of(place)}", _REPLACE
    elif backend.needs_own_system_datastore and not {driver, system.tm_mad} <= {*backend.tm_mads}:
        yield f"{name} has TM_MAD {driver}, which does not work with {_driver_of(system)}", _REPLACE
    elif home and was_link(disk) and not is_plain_cdrom(disk):
        for datastore in (it for it in (home, system) if not it.backend.shares_directories):
            yield (
                f"{name} is a link to its image, which {_driver_of(datastore)} cannot keep",
                _RELINK,
            )


def _driver_of(datastore: Datastore) -> str:
    """Return a phrase for error messages that names a datastore and its TM_MAD."""
    return f"TM_MAD {datastore.tm_mad} of datastore {datastore.oid}"


def bind(
    disk: dict[str, str], vm_id: int, image: Image | None, home: Datastore | None, system: Datastore
) -> None:
    """Set the items of ``disk`` that describe its volume, such as LN_TARGET and VOLUME_TYPE.

    The disk must come from ``updated``, and have no ``obstacles``. ``volumes.describe`` does the
    same for a new disk.
    """
    disk.pop("VOLUME_TYPE", None)
    if not (backend := backends.of_disk(disk)).disk_type.is_in_directory:
        backend.bind_imported(disk, vm_id, system)
    elif image and home:
        is_shared = (
            was_shared(disk)
            and home.backend.shares_directories
            and system.backend.shares_directories
        )
        disk["LN_TARGET"] = "NONE" if is_shared else "SYSTEM"
        if is_shared and disk["CLONE"] == "YES" and disk.get("FORMAT") == image.format == "qcow2":
            disk["VOLUME_TYPE"] = "THIN"  # assumed until the host has inspected the file
