"""The interface that each storage backend implements on the server. It does no I/O.

To *bind* a VM's DISK is to record in it which volume it gets in a system datastore. The defaults
suit a backend whose images and disks are named volumes outside the VM's directory.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Mapping, MutableMapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine, Measure
from oned.agent.protocol.disk_types import DiskType
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.resources.datastores.backends.surveys import Survey
from oned.template import Template, types

FS = "fs"
"""The DS_MAD of images that are files."""


class Settings(Protocol):
    """What a backend sees of a datastore."""

    oid: int
    name: str
    ds_mad: str
    base_path: str
    template: Template

    @property
    def backend(self) -> Backend:
        """The datastore's storage backend."""

    @property
    def is_system(self) -> bool:
        """Whether the datastore holds the disks of VMs."""

    @property
    def is_backup(self) -> bool: ...
    @property
    def is_dummy(self) -> bool:
        """Whether the datastore has a dummy driver, and so stores no real files."""

    @property
    def storage_host(self) -> str:
        """The host from which others copy the images; "" if each host reaches them itself."""


class Source(NamedTuple):
    """The image of a disk. ``datastore`` reads a row that changes often: call it only if needed."""

    format: str
    datastore: Callable[[], Settings]


class Prompt(NamedTuple):
    """An attribute that the console asks for. One with a default is required."""

    name: str
    label: str
    default: str = ""
    hint: str = ""


class Imports(NamedTuple):
    """What an import must know of OpenNebula's driver for a backend.

    Attributes:
        files: its files of shell variables, with their directories below /var/lib/one/remotes.
        defaults: the lines that OpenNebula ships in them, as ``NAME=value``.
        inherited: the variables that a datastore takes from there unless it has its own, each
            with a noun for messages.
        backup_format: the FORMAT of its own incremental backups.
        former_drivers: other values of TM_MAD that created the same volumes.
        survey: compares its volumes with the database before the zone is activated.
    """

    files: Mapping[str, str] = {}
    defaults: tuple[str, ...] = ()
    inherited: Mapping[str, str] = {}
    backup_format: str | None = None
    former_drivers: tuple[str, ...] = ()
    survey: Survey | None = None


@dataclass(frozen=True, eq=False, kw_only=True)
class Backend(ABC):
    """A storage backend. Code asks for a capability or calls a method, and never compares names.

    Attributes:
        name: its key in ``stores`` of the host's half.
        title: names it in messages.
        tm_mads: the values of TM_MAD that select it.
        shares_volumes: all hosts reach its volumes. They count against the datastore instead of
            a host, any host can work on them, and images that need no clone are used in place.
        shares_directories: all hosts see the same directory of a VM, with its memory and firmware.
        can_migrate: a VM can move to and from other system datastores that have this capability.
        can_migrate_live: it can do so while it runs.
        can_snapshot: its disks and images can have snapshots.
        can_snapshot_persistent: so can a disk of a persistent image, which then keeps them.
        can_resize_live: it can grow the disk of a running guest.
        can_preallocate: it honours SPARSE = NO.
        can_change_persistence: an image can become persistent, and the reverse.
        is_active_on_one_host: a host must give a VM's volumes up before another can have them.
        needs_own_system_datastore: its images work only in a system datastore of this backend.
        spare_mb: a volume, and so its backup, may be up to this much larger than its SIZE.
        only_format: that of all its images and disks; empty if they may be raw or qcow2.
        thin_formats: the formats of the images that it clones without copying them.
        system_snapshot_formats: the formats of the disks that can hold system snapshots.
        tracked_formats: the formats of the disks that can have incremental backups.
        captures_separately: a backup needs a snapshot of each disk, instead of QEMU's one job.
        has_image_files: its images are files. Others are staged in a file on their way in or out.
        has_several_bridges: BRIDGE_LIST may name more than one host.
        shows_errors: an image datastore shows a failed measurement as ERROR, as the others do.
        blocklist: names its means to fence a host in messages; empty if it cannot fence.
        cdrom_type: the TYPE of a DISK that is a CD-ROM.
        volume_item: the item of a DISK that has the name of its volume.
        settings: the attributes that it adds to datastores. They give access to whatever the
            hosts can reach, so only administrators may set them. Each DISK shows a copy.
        fixed_settings: those that cannot change while the datastore is in use.
        images: the backend of its image datastores, if those work differently.
        prompts: what the console asks for a new datastore.
    """

    name: str
    title: str
    tm_mads: tuple[str, ...]
    ds_mad: str
    disk_type: DiskType
    shares_volumes: bool
    shares_directories: bool = False
    can_migrate: bool = False
    can_migrate_live: bool = False
    can_snapshot: bool = False
    can_snapshot_persistent: bool = True
    can_resize_live: bool = False
    can_preallocate: bool = False
    can_change_persistence: bool = True
    is_active_on_one_host: bool = False
    needs_own_system_datastore: bool = False
    spare_mb: int = 0
    only_format: str = ""
    thin_formats: tuple[str, ...] = ()
    system_snapshot_formats: tuple[str, ...] = ()
    tracked_formats: tuple[str, ...] = ()
    captures_separately: bool = False
    has_image_files: bool = False
    has_several_bridges: bool = False
    shows_errors: bool = True
    blocklist: str = ""
    cdrom_type: str = "CDROM"
    volume_item: str = "VOLUME_NAME"
    settings: Mapping[str, types.Type[Any]] = field(default_factory=dict)
    fixed_settings: tuple[str, ...] = ()
    imports: Imports = field(default_factory=Imports)
    images: Backend | None = None
    prompts: tuple[Prompt, ...] = ()

    def of_image(self, source: str) -> Backend:  # noqa: ARG002
        """Return the backend that handles an image with this SOURCE; by default this one.

        Backends that share a disk type, such as thick and thin LVM, override this to choose.
        """
        return self

    def of_disk(self, disk: Mapping[str, str]) -> Backend:  # noqa: ARG002
        """Return the backend that handles this DISK; by default this one.

        Backends that share a disk type override this to choose. The result may have other
        capabilities than the backend of the disk's datastore.
        """
        return self

    # Datastores

    def check(self, datastore: Settings) -> None:
        """Validate and complete a datastore's template, or raise ``Failure``."""
        has_images = not (datastore.is_system or datastore.is_backup or datastore.is_dummy)
        if has_images and datastore.ds_mad != self.ds_mad:
            driver = self.ds_mad if datastore.ds_mad == FS else datastore.ds_mad
            raise internal_error(f"DS_MAD and TM_MAD must both be {driver}, or neither.")

    def read_settings(self, datastore: Settings) -> dict[str, str]:
        """Return the non-empty backend-specific attributes of a datastore, in canonical form."""
        texts = {name: types.bare(datastore.template.get(name)) for name in self.settings}
        return {name: self.settings[name].canonical(text) for name, text in texts.items() if text}

    def system_attributes(self) -> dict[str, str]:
        """Return the attributes by which a system datastore's template shows its capabilities."""
        return {
            "SHARED": types.BOOLEAN.format(self.shares_volumes),
            "DS_MIGRATE": types.BOOLEAN.format(self.can_migrate),
            "DS_LIVE_MIGRATE": types.BOOLEAN.format(self.can_migrate_live),
            "DS_MIGRATE_SNAP": "NO",
        }

    def image_attributes(self) -> dict[str, str]:
        """Return the attributes that an image datastore's template gets, such as LN_TARGET."""
        clones = "SELF" if self.disk_type.clones_beside_image else "SYSTEM"
        return {"LN_TARGET": "NONE", "CLONE_TARGET": clones}

    def measure(self, datastore: Settings) -> Measure:
        """Build the query by which a host measures the datastore's space.

        If the query has the key ``vms``, orphans are listed for an image datastore too.
        """
        backend = self.disk_type.backend
        return Measure(query="measure", directory=datastore.base_path, backend=backend)

    def space_of(self, datastore: Settings) -> tuple[Hashable, str] | None:  # noqa: ARG002
        """Return a key for the storage system, and the name of the datastore's part of it.

        Datastores with equal keys share their free space. None means that no sharing is known.
        """
        return None

    def vm_of(self, orphan: str) -> str:
        """Return the ID of the VM that an orphan's name refers to, or non-numeric text if none.

        The default returns the name itself, since a VM's directory is named by its ID.
        """
        return orphan

    def locate(self, datastore: Settings, name: str) -> Location:  # noqa: ARG002
        """Return the location by which hosts find volume ``name``, with the current settings."""
        return Location(host="", path=name, backend=self.disk_type.backend)

    def fence_scope(self, datastore: Settings) -> dict[str, Any] | None:  # noqa: ARG002
        """Return the settings that a host needs to blocklist another on this datastore's storage.

        Returns None if the backend cannot fence hosts.
        """
        return None

    # Images

    @abstractmethod
    def name_image(self, call: Call, datastore: Settings, image_id: int) -> str:
        """Choose the SOURCE of a new image."""

    @abstractmethod
    def owns_image(self, call: Call, datastore: Settings, image_id: int, source: str) -> bool:
        """Whether this zone created a SOURCE, so that it is deleted with its image."""

    @abstractmethod
    def check_source(self, source: str, disk_format: str) -> None:
        """Raise ``Failure`` if an image cannot be registered with this SOURCE and FORMAT."""

    def check_clone(self, source: Settings, target: Settings) -> None:  # noqa: B027
        """Raise ``Failure`` if images cannot be cloned between two datastores of this disk type."""

    def locate_image(self, datastore: Settings, source: str, owner: str) -> Location:
        """Return an image's location, with the ``owner`` tag that the host must verify.

        The tag is needed because a volume's name may be reused.
        """
        return {**self.locate(datastore, source), "owner": owner}

    def locate_persistent(self, image: Location) -> Location:
        """Return a persistent image's location, with any details needed to create its volume."""
        return image

    # Disks

    @abstractmethod
    def bind(
        self, disk: MutableMapping[str, str], vm_id: int, system: Settings, image: Source | None
    ) -> None:
        """Record in ``disk`` how it is stored when VM ``vm_id`` uses the datastore ``system``.

        A backend with named volumes writes the name to the attribute that ``self.volume_item``
        names. ``image`` describes the disk's image, and is None for a volatile or imported disk.
        """

    def bind_volatile(self, disk: MutableMapping[str, str], system: Settings) -> None:
        """Copy the system datastore's name, ID and backend settings into a volatile DISK.

        Also sets DISK_TYPE, and the format if the backend supports only one. ``bind`` calls this.
        """
        disk.update(self.read_settings(system), DATASTORE=system.name, DATASTORE_ID=str(system.oid))
        disk["DISK_TYPE"] = self.disk_type.name
        if self.only_format:
            disk.update(FORMAT=self.only_format, DRIVER=self.only_format)

    def join(self, disk: MutableMapping[str, str], others: Iterable[Mapping[str, str]]) -> None:  # noqa: B027
        """Adjust a bound volatile DISK, so that it is created beside the VM's ``others``.

        The default does nothing.
        """

    def unbind(self, disk: MutableMapping[str, str]) -> None:
        """Undo ``bind`` for a volatile DISK whose VM is recreated, perhaps in another datastore."""
        for name in (self.volume_item, "DATASTORE", "DATASTORE_ID", *self.settings):
            disk.pop(name, None)
        disk["DISK_TYPE"] = "FILE"

    def plan_creation(self, disk: Mapping[str, str], snapshots: list[int], order: Disk) -> None:  # noqa: ARG002
        """Set whether the host creates a bound DISK as a thin clone or as a copy.

        Changes ``order``, the disk's description that is sent to the host. ``snapshots`` has the
        IDs of the image's snapshots.
        """
        order["kind"] = "thin" if order["source"] and self.thin_formats else "copy"

    @abstractmethod
    def add_source(self, node: etree._Element, machine: Machine, disk: Disk) -> None:
        """Add the disk's source and entire backing chain to ``node``, libvirt's ``<disk>``."""

    # VMs of OpenNebula

    def recognize(self, disk: MutableMapping[str, str]) -> None:  # noqa: B027
        """Set DISK_TYPE in a DISK from OpenNebula that belongs to this backend, but lacks the
        type.
        """

    def bind_imported(self, disk: MutableMapping[str, str], vm_id: int, system: Settings) -> None:
        """Bind an imported DISK to the volume that OpenNebula has created for it."""
        self.bind(disk, vm_id, system, None)

    def locate_checkpoint(self, system: Settings, vm_id: int) -> Location | None:  # noqa: ARG002
        """Return the volume in which OpenNebula keeps a guest's memory; None for a file."""
        return None
