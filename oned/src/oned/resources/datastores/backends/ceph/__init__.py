"""Images and disks as RBD images in a Ceph pool, under OpenNebula's names.

A VM's other files are in a directory on its host.
"""

from __future__ import annotations

from collections.abc import Hashable, MutableMapping
from pathlib import PurePosixPath
from typing import Any, cast

from lxml import etree

from oned.agent.protocol import Disk, Location, Machine, Measure
from oned.agent.protocol.disk_types.ceph import DISK_TYPE, cluster_of, vm_of_volume
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, internal_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.datastores.backends.ceph import settings
from oned.resources.datastores.backends.interface import Backend, Imports, Prompt, Settings, Source


class CephBackend(Backend):
    def check(self, datastore: Settings) -> None:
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
        return settings.settings(datastore)

    def measure(self, datastore: Settings) -> Measure:
        query = Measure(query="measure", directory=settings.pool(datastore))
        return cast("Measure", {**query, "ceph": settings.connection(datastore)})

    def space_of(self, datastore: Settings) -> tuple[Hashable, str]:
        cluster = settings.connection(datastore)
        return (cluster["config"], frozenset(cluster["monitors"])), settings.pool(datastore)

    def vm_of(self, orphan: str) -> str:
        return vm_of_volume(orphan) or orphan

    def locate(self, datastore: Settings, name: str) -> Location:
        return settings.location(datastore, name)

    def fence_scope(self, datastore: Settings) -> dict[str, Any]:
        return dict(settings.connection(datastore))

    def name_image(self, call: Call, datastore: Settings, image_id: int) -> str:  # noqa: ARG002
        return f"{settings.pool(datastore)}/one-{image_id}"

    def owns_image(self, call: Call, datastore: Settings, image_id: int, source: str) -> bool:  # noqa: ARG002
        return PurePosixPath(source).name == f"one-{image_id}"

    def check_source(self, source: str, disk_format: str) -> None:
        if not settings.IMAGE_NAME.fullmatch(source) or disk_format.lower() != "raw":
            raise internal_error("On Ceph, SOURCE must be POOL/IMAGE, and FORMAT must be raw.")

    def check_clone(self, source: Settings, target: Settings) -> None:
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
        suffix = f"-{vm_id}-{disk['DISK_ID']}"
        if "IMAGE_ID" in disk:
            disk["RBD_NAME"] = disk["SOURCE"] + (suffix if disk["CLONE"] == "YES" else "")
        else:
            self.bind_volatile(disk, system)
            disk["RBD_NAME"] = f"{settings.pool(system)}/one-sys{suffix}"

    def add_source(self, node: etree._Element, machine: Machine, disk: Disk) -> None:  # noqa: ARG002
        add_source(node, disk["volume"])

    def recognize(self, disk: MutableMapping[str, str]) -> None:
        if disk["TYPE"].upper().startswith("RBD"):
            disk["DISK_TYPE"] = "RBD"

    def bind_imported(self, disk: MutableMapping[str, str], vm_id: int, system: Settings) -> None:
        """A volatile disk stays in the pool that it was created in."""
        pool = disk.get("POOL_NAME") or settings.pool(system)
        if is_volatile := "IMAGE_ID" not in disk:
            self.unbind(disk)
        self.bind(disk, vm_id, system, None)
        if is_volatile:
            disk["RBD_NAME"] = f"{pool}/{disk['RBD_NAME'].partition('/')[2]}"

    def locate_checkpoint(self, system: Settings, vm_id: int) -> Location:
        return self.locate(system, f"{settings.pool(system)}/one-sys-{vm_id}-checkpoint")


def add_source(node: etree._Element, volume: Location) -> None:
    """Name an RBD image in libvirt's ``<disk>``."""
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
    level=Level.OPERATIONS,
    shares_volumes=True,
    can_snapshot=True,
    can_resize_live=True,
    only_format="raw",
    thin_formats=("raw",),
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
