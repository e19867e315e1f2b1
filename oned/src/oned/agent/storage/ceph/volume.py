"""A disk that is an RBD image: a thin clone, an empty volume, or an image used in place.

A placement that takes the disk over adds a key with its epoch to the image's metadata, and the
highest epoch owns it. With a single key, a late write could lower the epoch.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Machine
from oned.agent.storage.ceph import adoption
from oned.agent.storage.ceph.backups import RbdReplacement, TrackedRbd
from oned.agent.storage.ceph.content import RbdContent
from oned.agent.storage.ceph.rbd import BASE, RbdImage
from oned.agent.storage.guest import Guest
from oned.agent.storage.interface import Volume

_EPOCH = "onezone.epoch."
_EVICTION_SECONDS = 30 * 24 * 3600
"""How long a fenced host's client is blocklisted. Nobody removes the entry, so it must expire."""


class RbdVolume(Volume):
    def __init__(self, attempt: Attempt, machine: Machine, disk: Disk) -> None:
        self._attempt = attempt
        self._machine = machine
        self._disk = disk
        self._image = RbdImage(attempt, disk["volume"])
        self._name = self._image.name
        self._cluster = self._image.cluster
        self._is_link = disk.get("kind") == "link"
        # A restored zone repeats epochs, and a persistent image passes from VM to VM.
        history = sha256(attempt.leader.token["history"].encode()).hexdigest()[:12]
        self._prefix = f"{_EPOCH}{attempt.order['subject']}.{history}."

    async def create(self) -> None:
        """Create the RBD image unless the VM has it already or uses it in place, take it over, and
        give libvirt the key to open it.

        A writable image that is used in place loses its snapshot for clones (``BASE``), which the
        guest's writes would outdate.
        """
        if not self._is_link:
            scratch = f"{self._machine['directory']}/{self._disk['name']}"
            await self._image.create(self._disk, scratch)
        await self.activate(is_open=False)
        if self._is_link and not self._disk.get("is_cdrom"):
            await self._image.remove_snapshots(BASE)  # The guest's writes would outdate it.
        await self._cluster.provide_secret()

    async def open(self, guest: Guest | None) -> RbdContent:
        """Return the disk's ``Content``, or raise ``Failed`` if this placement may not change it.

        ``guest`` is the running guest that has the disk open, if any.
        """
        await self.require()
        return RbdContent(self._attempt, self._disk["volume"], guest)

    async def verify(self) -> None:
        """Raise ``Failed`` if changing this disk would change another disk's or image's data."""
        await self.require()
        if self._is_link and (image := self._disk["source"]):
            await RbdImage(self._attempt, image).require_no_other_owner()

    async def set_aside(self) -> None:
        """Free the disk's name by renaming any RBD image that an earlier disk with this ID left to
        ``*.aside-*``.

        Do nothing for an image that is used in place. Raises ``Failed`` if the old image is in use,
        or this zone did not create it.
        """
        if not self._is_link and (metadata := await self._inspect()) is not None:
            await self._image.set_aside(metadata)

    async def delete(self) -> None:
        """Delete the RBD image and its snapshots, unless it is used in place or has another owner.

        If it has snapshots that the zone's database lacks, it is renamed instead. Raises ``Failed``
        if it is in use, or a later placement owns it.
        """
        if not self._is_link:
            await self._inspect()
            await self._image.delete(self._disk["name"])

    async def track(self, device: str) -> TrackedRbd:  # noqa: ARG002
        """Open the disk for a backup, after finishing any interrupted revert."""
        await self._image.finish_revert(await self.require())
        return TrackedRbd(self._attempt, self._disk["volume"])

    async def replace(self) -> RbdReplacement:
        """Open the disk for a restore, or raise ``Failed`` if this placement may not change it."""
        await self.require()
        return RbdReplacement(self._attempt, self._disk["volume"])

    async def prepare_arrival(self) -> None:
        """Check before a migration that the disk exists, and that this placement may use it."""
        await self.require()

    async def adopt(self) -> None:
        """Mark an RBD image that OpenNebula created as this VM's, unless it is used in place."""
        if not self._is_link:
            await adoption.claim(self._attempt, self._disk["volume"])

    async def require(self) -> dict[str, str]:
        """Return the image's metadata.

        Raise ``Failed`` if it is missing, or another VM or a later placement owns it.
        """
        metadata = await self._inspect()
        if metadata is None or not self._is_own(metadata):
            raise Failed(f"{self._name} is missing or belongs to another VM")
        return metadata

    async def activate(self, *, is_open: bool) -> None:
        """Take the disk over: record this placement's epoch in its metadata, and remove the earlier
        ones.

        ``is_open`` means that the guest already runs on this host. Otherwise this first waits for
        all clients to close the disk, raising ``Failed`` if they do not, and finishes any
        interrupted revert. For a CD-ROM, it only checks that the VM may use the image.
        """
        metadata = await self.require()
        key = f"{self._prefix}{self._machine['epoch']}"
        if self._disk.get("is_cdrom"):
            return
        if not is_open:
            await self._image.require_unused()
            await self._image.finish_revert(metadata)
        if key not in metadata:
            await self._attempt.check()
            await self._cluster.set_metadata(self._name, key, "taken")
        for earlier in metadata:
            if earlier.startswith(_EPOCH) and earlier != key:
                await self._cluster.remove_metadata(self._name, earlier)

    async def evict(self) -> None:
        """Blocklist all Ceph clients that have the disk open, unless it is a CD-ROM or another
        VM's.

        Call this after the VM's former host was fenced. Ceph would otherwise keep that host's lock
        for 30 more seconds.
        """
        if not self._disk.get("is_cdrom") and self._is_own(await self._inspect()):
            # Listed first: a later placement records its epoch before it opens the volume.
            clients = await self._cluster.clients(self._name)
            await self.require()
            for client in clients:
                await self._attempt.check()
                await self._cluster.block(client, _EVICTION_SECONDS)

    def _is_own(self, metadata: dict[str, str] | None) -> bool:
        """Return True if the image exists, and is this VM's or is used in place."""
        return metadata is not None and (self._is_link or self._image.is_owned(metadata))

    async def _inspect(self) -> dict[str, str] | None:
        """Return the image's metadata, or None if it is missing.

        Raise ``Failed`` if a later placement owns it.

        Except for a CD-ROM, this also registers a guard, so that ``attempt.check`` checks this
        image's epoch again. It replaces the guard of the RBD volume that was inspected before.
        """
        # One guard for all volumes: with one each, the cost would be quadratic in the disks.
        if not self._disk.get("is_cdrom"):
            self._attempt.guards[_EPOCH] = self._guard
        self._check_epoch(metadata := await self._image.metadata())
        return metadata

    async def _guard(self) -> None:
        """Read the metadata, and raise ``Failed`` if it has a later epoch than the order's."""
        self._check_epoch(await self._image.metadata())

    def _check_epoch(self, metadata: Mapping[str, str] | None) -> None:
        """Raise ``Failed`` if the metadata has a later epoch than the order's."""
        keys = (key for key in metadata or () if key.startswith(self._prefix))
        numbers = filter(str.isdecimal, (key.removeprefix(self._prefix) for key in keys))
        if (owner := max(map(int, numbers), default=0)) > self._machine["epoch"]:
            raise Failed(
                f"The VM has moved on: {self._name} belongs to its placement of epoch {owner},"
                f" and this request is from epoch {self._machine['epoch']}"
            )
