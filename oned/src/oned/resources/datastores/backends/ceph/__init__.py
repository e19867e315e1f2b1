"""The Ceph backend: images and disks are RBD images in a pool, under OpenNebula's names.

A VM's other files are in a directory on its host. Begin with ``CephBackend`` below; ``settings``
reads the datastore's attributes.
"""

from collections.abc import Hashable, MutableMapping
from pathlib import PurePosixPath
from typing import Any, cast

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine, Measure
from oned.agent.protocol.disk_types.ceph import DISK_TYPE, cluster_of, vm_of_volume
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, internal_error
from oned.model.common import checks
from oned.resources.datastores.backends.ceph import settings
from oned.resources.datastores.backends.interface import Backend, Imports, Prompt, Settings, Source


class CephBackend(Backend):
    def check(self, datastore: Settings) -> None:
        """Validate a Ceph datastore's template, set DRIVER to raw, and warn of STAGING_DIR."""
        template = datastore.template
        checks.validate(settings.SCHEMA, template)
        template.set("DRIVER", "raw")
        if template.get("STAGING_DIR"):
            checks.warn(
                template, f"STAGING_DIR has no effect: imports are staged in {datastore.base_path}."
            )
        super().check(datastore)
        settings.check(datastore)

    def read_settings(self, datastore: Settings) -> dict[str, str]:
        """Return the datastore's Ceph attributes in canonical form, with a default pool."""
        return settings.settings(datastore)

    def measure(self, datastore: Settings) -> Measure:
        """Build the query by which a host measures the datastore's pool."""
        query = Measure(query="measure", directory=settings.pool(datastore))
        return cast("Measure", {**query, "ceph": settings.connection(datastore)})

    def space_of(self, datastore: Settings) -> tuple[Hashable, str]:
        """Return a key for the Ceph cluster, whose pools share free space, and the pool's name."""
        cluster = settings.connection(datastore)
        return (cluster["config"], frozenset(cluster["monitors"])), settings.pool(datastore)

    def vm_of(self, orphan: str) -> str:
        """Return the VM ID in an orphaned volume's name, or the name itself if it has none."""
        return vm_of_volume(orphan) or orphan

    def locate(self, datastore: Settings, name: str) -> Location:
        """Return the location of the RBD image ``name``, with the settings to connect to Ceph."""
        return settings.location(datastore, name)

    def fence_scope(self, datastore: Settings) -> dict[str, Any]:
        """Return the connection settings of the Ceph cluster whose blocklist can fence a host."""
        return dict(settings.connection(datastore))

    def name_image(self, call: Call, datastore: Settings, image_id: int) -> str:  # noqa: ARG002
        """Return the SOURCE of a new image: ``<pool>/one-<ID>``."""
        return f"{settings.pool(datastore)}/one-{image_id}"

    def owns_image(self, call: Call, datastore: Settings, image_id: int, source: str) -> bool:  # noqa: ARG002
        """Return True if ``source`` has the name that the zone gives to this image's volume."""
        return PurePosixPath(source).name == f"one-{image_id}"

    def check_source(self, source: str, disk_format: str) -> None:
        """Refuse to register an image unless its SOURCE is ``POOL/IMAGE`` and its format raw."""
        if not settings.IMAGE_NAME.fullmatch(source) or disk_format.lower() != "raw":
            raise internal_error("On Ceph, SOURCE must be POOL/IMAGE, and FORMAT must be raw.")

    def check_clone(self, source: Settings, target: Settings) -> None:
        """Refuse to clone an image to another Ceph cluster."""
        if not settings.is_same_cluster(source, target):
            raise action_error(
                "Clone only supported to Datastores with the same CEPH_HOST and CEPH_CONF"
            )

    def bind(
        self,
        disk: MutableMapping[str, str],
        vm_id: int,
        system: Settings,
        image: Source | None,  # noqa: ARG002
    ) -> None:
        """Set a DISK's RBD_NAME. A volatile disk also gets the system datastore's settings."""
        suffix = f"-{vm_id}-{disk['DISK_ID']}"
        if "IMAGE_ID" in disk:
            disk["RBD_NAME"] = disk["SOURCE"] + (suffix if disk["CLONE"] == "YES" else "")
        else:
            self.bind_volatile(disk, system)
            disk["RBD_NAME"] = f"{settings.pool(system)}/one-sys{suffix}"

    def add_source(self, node: etree._Element, machine: Machine, disk: Disk) -> None:  # noqa: ARG002
        """Add the disk's RBD image as the source of ``node``, libvirt's ``<disk>``."""
        add_source(node, disk["volume"])

    def recognize(self, disk: MutableMapping[str, str]) -> None:
        """Set DISK_TYPE to RBD in an imported DISK whose TYPE begins with RBD."""
        if disk["TYPE"].upper().startswith("RBD"):
            disk["DISK_TYPE"] = "RBD"

    def bind_imported(self, disk: MutableMapping[str, str], vm_id: int, system: Settings) -> None:
        """Set an imported DISK's RBD_NAME to the volume that OpenNebula has created for it.

        A volatile disk also gets the system datastore's settings, but its name keeps the original
        pool.
        """
        pool = disk.get("POOL_NAME") or settings.pool(system)
        if is_volatile := "IMAGE_ID" not in disk:
            self.unbind(disk)
        self.bind(disk, vm_id, system, None)
        if is_volatile:
            disk["RBD_NAME"] = f"{pool}/{disk['RBD_NAME'].partition('/')[2]}"

    def locate_checkpoint(self, system: Settings, vm_id: int) -> Location:
        """Return the RBD image in which OpenNebula saves the memory of a VM."""
        return self.locate(system, f"{settings.pool(system)}/one-sys-{vm_id}-checkpoint")


def add_source(node: etree._Element, volume: Location) -> None:
    """Add an RBD image, with its monitors and authentication, to libvirt's ``<disk>``."""
    cluster = cluster_of(volume)
    node.set("type", "network")
    source = etree.SubElement(node, "source", protocol="rbd", name=volume["path"])
    for monitor in cluster["monitors"]:
        host, _, port = monitor.rpartition(":")
        etree.SubElement(source, "host", name=host.strip("[]"), port=port)
    if cluster["config"]:
        etree.SubElement(source, "config", file=cluster["config"])
    if cluster["user"]:
        auth = etree.SubElement(source, "auth", username=cluster["user"])
        etree.SubElement(auth, "secret", type="ceph", uuid=cluster["secret"])


CEPH = CephBackend(
    name="ceph",
    title="Ceph",
    tm_mads=("ceph",),
    ds_mad="ceph",
    disk_type=DISK_TYPE,
    shares_volumes=True,
    can_snapshot=True,
    can_resize_live=True,
    only_format="raw",
    thin_formats=("raw",),
    captures_separately=True,
    tracked_formats=("raw",),
    has_several_bridges=True,
    blocklist="Ceph's blocklist",
    cdrom_type="RBD_CDROM",
    volume_item="RBD_NAME",
    settings=settings.SETTINGS,
    fixed_settings=("POOL_NAME",),
    prompts=(
        Prompt("POOL_NAME", "Pool", default="one"),
        Prompt("CEPH_HOST", "Monitors", hint="Empty: those in ceph.conf."),
        Prompt("CEPH_USER", "Ceph user", hint="Hosts need its keyring."),
    ),
    imports=Imports(
        files={"ceph.conf": "etc/datastore/ceph"},
        defaults=("POOL_NAME=one", "RBD_FORMAT=2", "CEPH_TRASH=no"),
        inherited={"POOL_NAME": "pool"},
        backup_format="rbd",
    ),
)
BACKENDS = (CEPH,)
