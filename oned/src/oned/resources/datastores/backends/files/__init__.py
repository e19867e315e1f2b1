"""The file backends: ``LOCAL`` uses each host's own disk, and ``SHARED`` a common file system.

``FileBackend`` implements both. A *thin disk* is a qcow2 overlay on its image, and a volatile disk
has no image.
"""

import re
from collections.abc import Mapping, MutableMapping
from dataclasses import replace
from pathlib import PurePosixPath

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine, Measure, disk_types
from oned.model import activation
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.tables.orders import DUMMY
from oned.resources.datastores.backends.interface import FS, Backend, Settings, Source

_PATH_MAX = 4096


class FileBackend(Backend):
    def image_attributes(self) -> dict[str, str]:
        """Return the template attributes that say whether disks copy or link their images.

        A shared datastore also gets the ``ssh`` mode, which copies images to local storage.
        """
        copied = {"LN_TARGET": "SYSTEM", "CLONE_TARGET": "SYSTEM", "DISK_TYPE": "FILE"}
        if not self.shares_volumes:
            return copied
        ssh_mode = {f"{name}_SSH": value for name, value in copied.items()}
        return copied | ssh_mode | {"LN_TARGET": "NONE", "TM_MAD_SYSTEM": "ssh"}

    def measure(self, datastore: Settings) -> Measure:
        """Build the query by which a host measures the datastore's directory."""
        return Measure(query="measure", directory=datastore.base_path)

    def locate(self, datastore: Settings, name: str) -> Location:
        """Return the location of the file ``name``, with the storage host if there is one."""
        return Location(host=datastore.storage_host, path=name)

    def name_image(self, call: Call, datastore: Settings, image_id: int) -> str:
        """Return a new image's path. A random part keeps it unique if a restore reuses the ID."""
        return f"{datastore.base_path}/image-{image_id}-{call.fresh[:16]}"

    def owns_image(self, call: Call, datastore: Settings, image_id: int, source: str) -> bool:
        """Return True if this zone, or OpenNebula before it, created ``source`` for the image."""
        path = PurePosixPath(source)
        if path.parent != PurePosixPath(datastore.base_path):
            return False
        return path.name.startswith(f"image-{image_id}-") or _is_adopted(call, image_id, path.name)

    def check_source(self, source: str, disk_format: str) -> None:  # noqa: ARG002
        """Refuse to register a SOURCE that is not a valid absolute path."""
        if not (source.startswith("/") and len(source) <= _PATH_MAX and source.isprintable()):
            raise internal_error("SOURCE must be an absolute path on the storage host.")

    def locate_image(self, datastore: Settings, source: str, owner: str) -> Location:  # noqa: ARG002
        """Return the location of an image's file. ``owner`` is unused, as paths are unique."""
        return self.locate(datastore, source)

    def bind(
        self,
        disk: MutableMapping[str, str],
        vm_id: int,  # noqa: ARG002
        system: Settings,
        image: Source | None,
    ) -> None:
        """Record in a DISK whether its image is copied, used in place or thinly cloned.

        Sets LN_TARGET, and VOLUME_TYPE for a thin clone. Does nothing without an ``image``.
        """
        if image is None:
            return
        backend = system.backend
        disk["LN_TARGET"] = "SYSTEM"
        if backend.shares_directories and (home := image.datastore()).backend == backend:
            disk["LN_TARGET"] = "NONE"
            is_standalone = checks.is_yes(home.template, "QCOW2_STANDALONE")
            is_cloned = disk.get("CLONE") != "NO"
            if image.format in backend.thin_formats and is_cloned and not is_standalone:
                disk["VOLUME_TYPE"] = "THIN"

    def unbind(self, disk: MutableMapping[str, str]) -> None:
        """Do nothing, because ``bind`` adds no items to a volatile disk."""

    def plan_creation(self, disk: Mapping[str, str], snapshots: list[int], order: Disk) -> None:
        """Complete ``order``, the description from which a host creates the DISK.

        A thin disk gets the kind "thin". Any other gets ``snapshots``, the IDs of its image's
        snapshots, if there are any.
        """
        # A stored DISK may have a VOLUME_TYPE that its user wrote, but then not this LN_TARGET.
        if disk.get("LN_TARGET") == "NONE" and disk.get("VOLUME_TYPE") == "THIN":
            order["kind"] = "thin"
        elif snapshots:
            order["snapshots"] = snapshots

    def add_source(self, node: etree._Element, machine: Machine, disk: Disk) -> None:
        """Add the disk's file and its backing chain to ``node``, libvirt's ``<disk>``."""
        path = f"{machine['directory']}/{disk['name']}"
        image = disk["source"]
        kind = disk.get("kind")
        node.set("type", "file")
        etree.SubElement(node, "source", file=image["path"] if image and kind == "link" else path)
        if image and kind == "thin":
            node = etree.SubElement(node, "backingStore", type="file")
            etree.SubElement(node, "format", type=disk["format"])
            etree.SubElement(node, "source", file=image["path"])
        etree.SubElement(node, "backingStore")  # The chain ends here, whatever a header says.


def _is_adopted(call: Call, image_id: int, name: str) -> bool:
    """Return True if the image was imported from OpenNebula, which created the file ``name``.

    OpenNebula names the files that it creates by a hash.
    """
    imported = activation.read(call.reader)
    if imported is None or not re.fullmatch(r"[0-9a-f]{32}", name):
        return False
    return imported.phase is not activation.Phase.ACTIVE or image_id <= imported.last_image


LOCAL = FileBackend(
    name="local",
    title="file",
    tm_mads=("ssh", "local", DUMMY),
    ds_mad=FS,
    disk_type=disk_types.FILE,
    shares_volumes=False,
    can_migrate=True,
    can_migrate_live=True,
    can_snapshot=True,
    can_resize_live=True,
    can_preallocate=True,
    system_snapshot_formats=("qcow2",),
    tracked_formats=("qcow2",),
    has_image_files=True,
    shows_errors=False,
    volume_item="",
)
SHARED = replace(
    LOCAL,
    name="shared",
    tm_mads=("shared", "qcow2"),
    shares_volumes=True,
    shares_directories=True,
    has_several_bridges=True,
    thin_formats=("qcow2",),
)
BACKENDS = (LOCAL, SHARED)
