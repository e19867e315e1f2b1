"""A disk that is an RBD image: a thin clone, an empty volume, or an image used in place.

Each placement that takes it over adds a key with its epoch to the image's metadata, and the highest
epoch owns it. With a single key, a late write could lower the epoch.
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
"""For one client of a fenced host. Nobody removes these entries, so they must expire."""


class RbdVolume(Volume):
    def __init__(self, attempt: Attempt, machine: Machine, disk: Disk) -> None:
        self._attempt = attempt
        self._machine = machine
        self._disk = disk
        self._image = RbdImage(attempt, disk["volume"])
        self._name, self._cluster = self._image.name, self._image.cluster
        self._is_link = disk.get("kind") == "link"
        # A restored zone repeats epochs, and a persistent image passes from VM to VM.
        history = sha256(attempt.leader.token["history"].encode()).hexdigest()[:12]
        self._prefix = f"{_EPOCH}{attempt.order['subject']}.{history}."

    async def create(self) -> None:
        if not self._is_link:
            scratch = f"{self._machine['directory']}/{self._disk['name']}"
            await self._image.create(self._disk, scratch)
        await self.activate(is_open=False)
        if self._is_link and not self._disk.get("is_cdrom"):
            await self._image.remove_snapshots(BASE)  # The guest's writes would outdate it.
        await self._cluster.provide_secret()

    async def open(self, guest: Guest | None) -> RbdContent:
        await self.require()
        return RbdContent(self._attempt, self._disk["volume"], guest)

    async def verify(self) -> None:
        await self.require()
        if self._is_link and (image := self._disk["source"]):
            await RbdImage(self._attempt, image).require_no_other_owner()

    async def set_aside(self) -> None:
        if not self._is_link and (found := await self._inspect()) is not None:
            await self._image.set_aside(found)

    async def delete(self) -> None:
        if not self._is_link:
            await self._inspect()
            await self._image.delete(self._disk["name"])

    async def track(self, device: str) -> TrackedRbd:  # noqa: ARG002
        await self._image.finish_revert(await self.require())
        return TrackedRbd(self._attempt, self._disk["volume"])

    async def replace(self) -> RbdReplacement:
        await self.require()
        return RbdReplacement(self._attempt, self._disk["volume"])

    async def prepare_arrival(self) -> None:
        await self.require()

    async def adopt(self) -> None:
        if not self._is_link:
            await adoption.claim(self._attempt, self._disk["volume"])

    async def require(self) -> dict[str, str]:
        """Return the metadata; raise ``Failed`` unless the volume is this placement's to use."""
        found = await self._inspect()
        if found is None or not self._is_own(found):
            raise Failed(f"{self._name} is missing or belongs to another VM")
        return found

    async def activate(self, *, is_open: bool) -> None:
        """Reject earlier epochs from now on. Unless the guest has it open, nobody else may."""
        found = await self.require()
        key = f"{self._prefix}{self._machine['epoch']}"
        if self._disk.get("is_cdrom"):
            return
        if not is_open:
            await self._image.require_unused()
            await self._image.finish_revert(found)
        if key not in found:
            await self._attempt.check()
            await self._cluster.set_metadata(self._name, key, "taken")
        for earlier in found:
            if earlier.startswith(_EPOCH) and earlier != key:
                await self._cluster.remove_metadata(self._name, earlier)

    async def evict(self) -> None:
        """Cut off the clients of a fenced host, whose lock would last for 30 more seconds."""
        if not self._disk.get("is_cdrom") and self._is_own(await self._inspect()):
            # Listed first: a later placement records its epoch before it opens the volume.
            clients = await self._cluster.clients(self._name)
            await self.require()
            for client in clients:
                await self._attempt.check()
                await self._cluster.block(client, _EVICTION_SECONDS)

    def _is_own(self, found: dict[str, str] | None) -> bool:
        return found is not None and (self._is_link or self._image.is_owned(found))

    async def _inspect(self) -> dict[str, str] | None:
        """Return the metadata. From now on, the epoch is checked before each effect."""
        # One guard for all volumes: with one each, the cost would be quadratic in the disks.
        if not self._disk.get("is_cdrom"):
            self._attempt.guards[_EPOCH] = self._guard
        self._check_epoch(found := await self._image.metadata())
        return found

    async def _guard(self) -> None:
        self._check_epoch(await self._image.metadata())

    def _check_epoch(self, metadata: Mapping[str, str] | None) -> None:
        keys = (key for key in metadata or () if key.startswith(self._prefix))
        numbers = filter(str.isdecimal, (key.removeprefix(self._prefix) for key in keys))
        if (owner := max(map(int, numbers), default=0)) > self._machine["epoch"]:
            raise Failed(
                f"The VM has moved on: {self._name} belongs to its placement of epoch {owner},"
                f" and this order is from epoch {self._machine['epoch']}"
            )
