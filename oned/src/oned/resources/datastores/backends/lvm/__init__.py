"""The LVM backends: disks are logical volumes on shared storage, under OpenNebula's names.

With ``lvm`` (``_Clones``), images are volumes too, and disks are thin clones in their image's
volume group. With ``fs_lvm_ssh`` (``_Copies``), images are files on a storage host, and are copied
into the system datastore's group. A VM's other files are in a directory on its host. Begin with
``_Volumes``; ``survey`` checks the volumes of an import.
"""

import re
from collections.abc import Iterable, Mapping, MutableMapping
from dataclasses import replace
from typing import cast

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine, Measure
from oned.agent.protocol.disk_types.lvm import CLONE_PREFIX, COPY_PREFIX, DISK_TYPE, vm_of_volume
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.datastores.backends.files import FileBackend
from oned.resources.datastores.backends.interface import FS, Backend, Imports, Settings, Source
from oned.resources.datastores.backends.lvm.survey import SURVEY
from oned.template import types
from oned.template.schema import Schema

THIN = "LVM_THIN_ENABLE"
_SETTINGS = {THIN: types.BOOLEAN}
_SCHEMA = Schema(_SETTINGS, guarded=(THIN,))
_NAME = r"[\w+][\w+.-]{0,31}"
"""Short enough for the names of snapshots and unfinished copies."""
_EXTENT_MB_MAX = 1024


def group_of(datastore_id: object) -> str:
    """Return the name of a datastore's volume group."""
    return f"vg-one-{datastore_id}"


class _Volumes(Backend):
    """What both drivers have in common."""

    def check(self, datastore: Settings) -> None:
        """Validate the datastore's LVM_THIN_ENABLE and its combination of drivers."""
        checks.validate(_SCHEMA, datastore.template)
        super().check(datastore)

    def measure(self, datastore: Settings) -> Measure:
        """Build the query by which a host measures the datastore's volume group."""
        return {**super().measure(datastore), "directory": group_of(datastore.oid)}

    def vm_of(self, orphan: str) -> str:
        """Return the VM ID in an orphaned volume's name.

        Returns the name itself if it has none, or if it contains ``.aside-``.
        """
        return orphan if ".aside-" in orphan else vm_of_volume(orphan) or orphan

    def name_image(self, call: Call, datastore: Settings, image_id: int) -> str:  # noqa: ARG002
        """Return the SOURCE of a new image: ``<group>/img-one-<ID>``."""
        return f"{group_of(datastore.oid)}/img-one-{image_id}"

    def owns_image(self, call: Call, datastore: Settings, image_id: int, source: str) -> bool:
        """Return True if ``source`` is the name that the zone gives to this image's volume."""
        return source == self.name_image(call, datastore, image_id)

    def check_source(self, source: str, disk_format: str) -> None:
        """Refuse to register an image unless its SOURCE is ``GROUP/VOLUME`` and its format raw."""
        if not re.fullmatch(f"{_NAME}/{_NAME}", source, re.ASCII) or disk_format.lower() != "raw":
            raise internal_error(
                "On LVM, SOURCE must be GROUP/VOLUME, each of at most 32 characters, and FORMAT"
                " must be raw."
            )

    def of_image(self, source: str) -> Backend:
        """Return ``IMAGE_FILES`` if an image's SOURCE is a file's path, else ``LVM``."""
        return IMAGE_FILES if source.startswith("/") else LVM

    def of_disk(self, disk: Mapping[str, str]) -> Backend:
        """Return the backend of an LVM DISK: that for clones, thin copies or thick copies."""
        # A volatile disk gets its TM_MAD only when its VM is saved.
        is_copy = f"/{COPY_PREFIX}" in disk.get(self.volume_item, "")
        if not (is_copy or disk.get("TM_MAD") in THICK_COPIES.tm_mads):
            return LVM
        return THIN_COPIES if checks.is_yes(disk, THIN) else THICK_COPIES

    def plan_creation(self, disk: Mapping[str, str], snapshots: list[int], order: Disk) -> None:
        """Complete ``order``, the description from which a host creates the DISK.

        Sets whether the disk is a thin clone or a copy, and names the VM's thin pool unless the
        disk is thick. ``snapshots`` is unused.
        """
        super().plan_creation(disk, snapshots, order)
        if self.can_snapshot:
            of_vm = disk[self.volume_item].partition("/")[2].rpartition("-")[0]
            order["volume"] = _thin(order["volume"], f"{of_vm}-pool")

    def add_source(self, node: etree._Element, machine: Machine, disk: Disk) -> None:
        """Add the disk's block device as the source of ``node``, libvirt's ``<disk>``."""
        node.set("type", "block")
        etree.SubElement(node, "source", dev=f"{machine['directory']}/{disk['name']}")
        etree.SubElement(node, "backingStore")

    def recognize(self, disk: MutableMapping[str, str]) -> None:
        """Normalize the attributes of a DISK imported from OpenNebula, if it has this backend's
        TM_MAD.

        Sets DISK_TYPE and related attributes, and removes LV_NAME. Only TM_MAD is reliable:
        Sunstone sets DISK_TYPE=FILE, and OpenNebula 7.2 has other values for LN_TARGET and
        CLONE_TARGET.
        """
        if (driver := disk.get("TM_MAD", "").lower()) not in self.tm_mads:
            return
        disk.update(TM_MAD=driver, DISK_TYPE=self.disk_type.name)
        disk.setdefault("DRIVER", "raw")  # whatever the image's file was
        disk.pop(self.volume_item, None)
        if THIN in disk:  # OpenNebula's scripts accept only "yes" as true.
            disk[THIN] = types.BOOLEAN.format(disk[THIN].lower() == "yes")
        if "IMAGE_ID" in disk:
            disk.update((self.images or self).image_attributes())
            kinds = {"FILE": self.disk_type.name, "BLOCK_CDROM": self.cdrom_type}
            disk["TYPE"] = kinds.get(disk["TYPE"].upper(), disk["TYPE"])

    def bind_imported(self, disk: MutableMapping[str, str], vm_id: int, system: Settings) -> None:
        """Set an imported DISK's LV_NAME and other volume attributes, but keep its LVM_THIN_ENABLE.

        So a volatile disk stays thin or thick, regardless of its datastore's current setting.
        """
        is_thin = disk.get(THIN, "")
        self.bind(disk, vm_id, system, None)
        disk[THIN] = is_thin


class _Clones(_Volumes):
    def check(self, datastore: Settings) -> None:
        """Validate the template, set DRIVER to raw, and warn if LVM_THIN_ENABLE is off."""
        super().check(datastore)
        datastore.template.set("DRIVER", "raw")
        if not checks.is_yes(datastore.template, THIN, default=True):
            checks.warn(datastore.template, f"{THIN} has no effect: with lvm, all disks are thin.")

    def measure(self, datastore: Settings) -> Measure:
        """Build the query by which a host measures the datastore's volume group.

        For a system datastore without a group, the host measures its directory. For an image
        datastore, the host also lists the volumes that belong to no live VM.
        """
        query = super().measure(datastore)
        if datastore.is_system:  # It needs a group only for VMs without an image.
            return cast("Measure", {**query, "fallback": datastore.base_path})
        return {**query, "vms": []}

    def locate_persistent(self, image: Location) -> Location:
        """Return a persistent image's location with a thin pool of its own."""
        return _thin(image, f"{image['path'].partition('/')[2]}-pool")

    def bind(
        self,
        disk: MutableMapping[str, str],
        vm_id: int,
        system: Settings,
        image: Source | None,  # noqa: ARG002
    ) -> None:
        """Set a DISK's LV_NAME: the image's volume if it is not cloned, or else a new name.

        A volatile disk also gets the system datastore's settings.
        """
        if "IMAGE_ID" not in disk:
            self.bind_volatile(disk, system)
        group = disk["SOURCE"].partition("/")[0] if "IMAGE_ID" in disk else group_of(system.oid)
        own = f"{group}/{CLONE_PREFIX}{vm_id}-{disk['DISK_ID']}"
        disk[self.volume_item] = disk["SOURCE"] if disk.get("CLONE") == "NO" else own

    def join(self, disk: MutableMapping[str, str], others: Iterable[Mapping[str, str]]) -> None:
        """Change a volatile DISK's LV_NAME to the volume group of the VM's first LVM disk."""
        names = (it.get(self.volume_item) for it in others if it.get("DISK_TYPE") == DISK_TYPE.name)
        if first := next(filter(None, names), ""):
            name = disk[self.volume_item].partition("/")[2]
            disk[self.volume_item] = f"{first.partition('/')[0]}/{name}"


class _Copies(_Volumes):
    def bind(
        self,
        disk: MutableMapping[str, str],
        vm_id: int,
        system: Settings,
        image: Source | None,  # noqa: ARG002
    ) -> None:
        """Make a DISK raw, and set its LV_NAME in the system datastore's volume group.

        A volatile disk also gets that datastore's settings.
        """
        if "IMAGE_ID" not in disk:
            self.bind_volatile(disk, system)
        disk.update(FORMAT="raw", DRIVER="raw")
        disk[self.volume_item] = f"{group_of(system.oid)}/{COPY_PREFIX}{vm_id}-{disk['DISK_ID']}"


class _ImageFiles(FileBackend):
    def check(self, datastore: Settings) -> None:
        """Validate the template, and add a warning if BRIDGE_LIST has more than one host."""
        checks.validate(_SCHEMA, datastore.template)
        super().check(datastore)
        first, *others = datastore.template.get("BRIDGE_LIST").split() or [""]
        if others:
            checks.warn(datastore.template, f"Of BRIDGE_LIST, only {first} keeps the images.")

    def image_attributes(self) -> dict[str, str]:
        """Return the template attributes that make disks copies in the system datastore."""
        return {"LN_TARGET": "SYSTEM", "CLONE_TARGET": "SYSTEM"}


def _thin(volume: Location, pool: str) -> Location:
    """Return a copy of a volume's location that names its thin pool."""
    return cast("Location", {**volume, "pool": pool})


LVM = _Clones(
    name="lvm",
    title="LVM",
    tm_mads=("lvm",),
    ds_mad="lvm",
    disk_type=DISK_TYPE,
    shares_volumes=True,
    can_snapshot=True,
    can_resize_live=True,
    can_change_persistence=False,
    is_active_on_one_host=True,
    needs_own_system_datastore=True,
    only_format="raw",
    thin_formats=("raw",),
    spare_mb=_EXTENT_MB_MAX,
    has_several_bridges=True,
    volume_item="LV_NAME",
    imports=Imports(survey=SURVEY),
    settings=_SETTINGS,
)
IMAGE_FILES = _ImageFiles(
    name="fs_lvm_ssh",
    title="LVM",
    tm_mads=DISK_TYPE.copying_drivers,
    ds_mad=FS,
    disk_type=DISK_TYPE.with_driver("fs_lvm_ssh"),
    shares_volumes=False,
    has_image_files=True,
    has_several_bridges=True,
    shows_errors=False,
    settings=_SETTINGS,
    fixed_settings=(THIN,),
    imports=Imports(former_drivers=("fs_lvm",)),
)
THIN_COPIES = _Copies(
    name=IMAGE_FILES.name,
    title="LVM",
    tm_mads=IMAGE_FILES.tm_mads,
    ds_mad=FS,
    disk_type=IMAGE_FILES.disk_type,
    shares_volumes=True,
    can_snapshot=True,
    can_snapshot_persistent=False,
    can_resize_live=True,
    is_active_on_one_host=True,
    needs_own_system_datastore=True,
    only_format="raw",
    spare_mb=_EXTENT_MB_MAX,
    has_image_files=True,
    has_several_bridges=True,
    volume_item=LVM.volume_item,
    settings=_SETTINGS,
    imports=Imports(
        files={"fs_lvm.conf": "etc/tm/fs_lvm"},
        defaults=("ZERO_LVM_ON_CREATE=yes", "ZERO_LVM_ON_DELETE=yes"),
        survey=SURVEY,
    ),
    images=IMAGE_FILES,
)
THICK_COPIES = replace(THIN_COPIES, can_snapshot=False)
BACKENDS = (LVM, THICK_COPIES)
