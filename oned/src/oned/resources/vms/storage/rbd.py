"""Names the disks that are RBD images, for hosts and for libvirt. The names are OpenNebula's."""

from __future__ import annotations

from collections.abc import Mapping, MutableMapping

from lxml import etree

from oned.agent.protocol import Location
from oned.model.calls.call import Call
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends.ceph import settings


def is_pooled(disk: Mapping[str, str]) -> bool:
    """Whether a DISK is an RBD image, rather than a file in the VM's directory."""
    return disk.get("DISK_TYPE") == "RBD"


def bind(disk: MutableMapping[str, str], vm_id: int, system: Datastore) -> None:
    """Record the RBD image of a DISK, if it gets one in this system datastore."""
    suffix = f"-{vm_id}-{disk['DISK_ID']}"
    if "IMAGE_ID" in disk:
        if is_pooled(disk):
            disk["RBD_NAME"] = disk["SOURCE"] + (suffix if disk["CLONE"] == "YES" else "")
        return
    if is_pooled(disk):  # The VM is recreated, perhaps in another datastore.
        for name in ("RBD_NAME", "DATASTORE", "DATASTORE_ID", *settings.SETTINGS):
            disk.pop(name, None)
        disk["DISK_TYPE"] = "FILE"
    if system.backend.has_pool:
        disk.update(settings.settings(system), DATASTORE=system.name, DATASTORE_ID=str(system.oid))
        disk.update(DISK_TYPE="RBD", FORMAT="raw", DRIVER="raw")
        disk["RBD_NAME"] = f"{settings.pool(system)}/one-sys{suffix}"


def location(call: Call, disk: Mapping[str, str]) -> Location:
    """With the datastore's present settings. Those that a DISK shows may be old, or a user's."""
    return settings.location(call.view(Datastore, int(disk["DATASTORE_ID"])), disk["RBD_NAME"])


def add_source(node: etree._Element, volume: Location) -> None:
    """Name an RBD image in libvirt's ``<disk>``."""
    cluster = volume["ceph"]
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
