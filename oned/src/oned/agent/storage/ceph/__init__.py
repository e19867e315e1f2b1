"""The storage backend for Ceph: disks and images are RBD images, which all hosts reach.

An RBD image's metadata names its owner: the zone, and the VM or image. A disk's also has the epoch,
a number that grows each time its VM is placed on a host, and locks out earlier hosts.

Begin reading at ``rbd``, which manages one RBD image. ``volume``, ``content``, ``images`` and
``backups`` build the backend on it. ``adoption`` and ``exports`` handle OpenNebula's images and
backups, and ``blocklist`` cuts hosts off. ``facet`` is the interface to Ceph, and ``linux`` and
``libvirt_secrets`` implement it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar

from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.facets.health import HEALTH
from oned.agent.protocol import Disk, Location, Machine, Measure, Result, Work
from oned.agent.protocol.disk_types.ceph import cluster_of, vm_of_volume
from oned.agent.storage.ceph import adoption, backups, blocklist, images
from oned.agent.storage.ceph.content import RbdContent
from oned.agent.storage.ceph.facet import CEPH
from oned.agent.storage.ceph.rbd import RbdImage
from oned.agent.storage.ceph.volume import RbdVolume
from oned.agent.storage.files.local import LocalStore
from oned.agent.storage.interface import ORPHANS_MAX, Backend, Exports, Store


class CephBackend(Backend):
    stores: ClassVar[Mapping[str, Callable[[Attempt, Machine], Store]]] = {"ceph": LocalStore}
    actions = blocklist.ACTIONS
    exports = Exports("rbd2", "rbdiff", backups.convert_exports)

    import_image = staticmethod(images.import_file)
    create_image = staticmethod(images.create)
    remove_image = staticmethod(images.remove)
    restore_image = staticmethod(backups.restore_image)
    adopt_checkpoint = staticmethod(adoption.move_checkpoint)

    def volume(self, attempt: Attempt, machine: Machine, disk: Disk) -> RbdVolume:
        return RbdVolume(attempt, machine, disk)

    async def connect(self, attempt: Attempt, disks: Sequence[Disk]) -> None:
        """Give libvirt the Ceph keys that it needs to open these disks."""
        clusters = (cluster_of(disk["volume"]) for disk in disks)
        for cluster in {it["secret"]: it for it in clusters}.values():
            await attempt.system.facet(CEPH)(cluster, attempt.lock).provide_secret()

    async def measure(self, mounts: Mounts, query: Measure) -> Result:
        """Return a result with the ``space`` of a datastore's pool.

        If the query lists the known VMs, the result also has up to ``ORPHANS_MAX`` ``orphans``: the
        disks of other VMs, and RBD images that were renamed to ``*.aside-*``.
        """
        cluster = mounts.system.facet(CEPH)(cluster_of(query))
        pool = query["directory"]
        result = Result(outcome="done", space=await cluster.space(pool))
        if "vms" in query:
            names = await cluster.names(pool)
            known = {"", *map(str, query["vms"])}
            unknown = (it for it in names if ".aside-" in it or vm_of_volume(it) not in known)
            result["orphans"] = sorted(unknown)[:ORPHANS_MAX]
        return result

    async def diagnose(self, mounts: Mounts, place: Measure) -> list[str]:
        """Test QEMU's RBD driver and the access to the pool, and raise the error if either fails.

        Return a list with one message if AppArmor would keep guests from reading CEPH_CONF, else
        [].
        """
        health = mounts.system.facet(HEALTH)
        cluster = cluster_of(place)
        await health.require_qemu_protocol("rbd")
        await mounts.system.facet(CEPH)(cluster).space(place["directory"])
        if health.has_apparmor() and not re.fullmatch(
            r"(/etc/ceph/[^/]*\.conf)?", cluster["config"]
        ):
            return ["AppArmor lets guests read only /etc/ceph/*.conf. Move CEPH_CONF there"]
        return []

    async def adopt_image(self, attempt: Attempt, work: Work) -> None:
        """Mark an RBD image that OpenNebula created with its owner."""
        await adoption.claim(attempt, work["image"])

    async def open_image(self, attempt: Attempt, image: Location, disk_format: str) -> RbdContent:  # noqa: ARG002
        """Return the object through which the data and snapshots of an image that no VM uses are
        changed.

        Raises ``Failed`` if another image or VM of this zone owns the RBD image.
        """
        await RbdImage(attempt, image).require_no_other_owner()
        return RbdContent(attempt, image, None)

    async def export_image(self, attempt: Attempt, image: Location, path: str) -> None:
        await RbdImage(attempt, image).cluster.export(image["path"], path)


BACKEND = CephBackend()
