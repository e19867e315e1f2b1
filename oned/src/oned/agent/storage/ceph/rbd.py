"""Creates, reverts and deletes an RBD image, in ways that survive a crash.

A restored zone reuses IDs, so a name such as ``one-7`` does not tell whose image it is. Each image
is filled under a temporary name, marked in its metadata with its owner (the zone, and the VM or
image), and then renamed. *Former* images are those in which OpenNebula's reverts have left an
image's older snapshots.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from posixpath import dirname

from oned.agent.errors import Failed, Superseded, Unavailable
from oned.agent.execution.attempt import Attempt, clock
from oned.agent.protocol import Disk, Location
from oned.agent.protocol.disk_types.ceph import cluster_of
from oned.agent.protocol.expectations import IMAGE
from oned.agent.storage import disks, unexpected
from oned.agent.storage.ceph.facet import CEPH
from oned.agent.storage.content import EXPORT_SNAPSHOT
from oned.agent.storage.interface import CHECKPOINT_NAME

OWNER = "onezone.owner"
BASE = "snap"
"""The snapshot of an image from which the disks of VMs are cloned, as in OpenNebula."""
EXPORT = EXPORT_SNAPSHOT
"""The temporary snapshot from which the present content is copied."""

_REVERTING = "onezone.reverting."
_FORMER = "onezone.former."
_OVERWRITTEN = "before-restore"
_WATCH_SECONDS = 40
"""Ceph forgets a client 30 seconds after it has died."""
_POLL_SECONDS = 2


class RbdImage:
    def __init__(self, attempt: Attempt, location: Location) -> None:
        self.name = location["path"]
        self.cluster = attempt.system.facet(CEPH)(cluster_of(location), attempt.lock)
        self._attempt = attempt
        subject = location.get("owner", attempt.order["subject"])
        self._zone = attempt.leader.token["history"].partition(".")[0]
        self._owner = f"{self._zone} {subject}"
        self._partial = f"{self.name}.part-{subject}"
        self._reverting = f"{_REVERTING}{self.name}"  # with the name, since copies inherit keys
        self._former = f"{_FORMER}{self.name}"

    async def metadata(self) -> dict[str, str] | None:
        """Return the image's metadata, or None if the image is missing."""
        return await self.cluster.metadata(self.name)

    def is_owned(self, metadata: Mapping[str, str] | None) -> bool:
        """Return True if this metadata names the owner that the order expects."""
        return metadata is not None and metadata.get(OWNER) == self._owner

    async def require_no_other_owner(self) -> None:
        """Raise ``Failed`` if another VM or image of this zone owns the image.

        Call this before changing it in place. An image without an owner, as one registered by
        SOURCE, passes.
        """
        owner = (await self.metadata() or {}).get(OWNER, "")
        if owner.startswith(f"{self._zone} ") and owner != self._owner:
            raise Failed(
                f"{self.name} belongs to {owner.partition(' ')[2]}. If it is only a copy of that,"
                f" run: rbd image-meta remove {self.name} {OWNER}"
            )

    async def adopt(self, former: Sequence[str]) -> None:
        """Store the owner, and the names of the ``former`` images, in the image's metadata."""
        await self._attempt.check()
        if former:
            await self.cluster.set_metadata(self.name, self._former, " ".join(former))
        await self.cluster.set_metadata(self.name, OWNER, self._owner)

    async def former_snapshots(self, metadata: Mapping[str, str] | None) -> dict[str, str]:
        """Return the snapshots of the former images that ``metadata`` lists, as a map from ``N``
        to ``pool/image@N``.
        """
        snapshots: dict[str, str] = {}
        for image in (metadata or {}).get(self._former, "").split():
            if await self.cluster.metadata(image) is not None:
                snapshots |= {
                    name: f"{image}@{name}" for name in await self.cluster.snapshots(image)
                }
        return snapshots

    async def remove_former_snapshot(self, snapshot: str) -> None:
        """Delete a snapshot of a former image, after flattening its clones.

        The former image is deleted too if it has no other snapshot.
        """
        attempt = self._attempt
        cluster = self.cluster
        image = snapshot.partition("@")[0]
        for child in await cluster.children(snapshot):
            await attempt.say(f"Copying {snapshot} into {child}")
            await attempt.check()
            await attempt.interruptible(cluster.flatten(child))
        await attempt.check()
        await cluster.remove_snapshot(snapshot)
        if not await cluster.snapshots(image):
            await attempt.interruptible(cluster.remove(image))

    async def publish(self, write: Callable[[str], Awaitable[None]]) -> None:
        """Create the image: ``write`` creates it under a temporary name, and it is then given its
        owner and renamed.

        Do nothing if the image exists with the right owner. Any other image of this name is first
        renamed to ``*.aside-*``, which raises ``Failed`` if that image is in use or this zone did
        not create it.
        """
        attempt = self._attempt
        cluster = self.cluster
        metadata = await self.metadata()
        if self.is_owned(metadata):
            return
        if metadata is not None:
            await self.set_aside(metadata)
        try:
            # An agent whose leader was replaced leaves its finished copy to the next one.
            if not attempt.noted(f"complete {self.name}"):
                await attempt.check()
                await attempt.interruptible(cluster.remove(self._partial))
                await attempt.interruptible(write(self._partial))
                await cluster.set_metadata(self._partial, OWNER, self._owner)
                await attempt.note(f"complete {self.name}", True)
            await attempt.check()
        except (Failed, Superseded):
            with suppress(Failed, Unavailable):
                await attempt.interruptible(cluster.remove(self._partial))
            raise
        await cluster.rename(self._partial, self.name)

    async def create(self, disk: Disk, scratch: str) -> None:
        """Create the image as ``disk`` describes it (a thin clone, a copy or empty), unless it
        exists with the right owner.

        ``publish`` renames or refuses any other image of this name. A thin clone adds the snapshot
        ``BASE`` to its source if needed. A file system is built in a temporary file beside the
        local path ``scratch``.
        """
        cluster = self.cluster
        source = disk["source"]

        async def write(new: str) -> None:
            """Create the image under the temporary name ``new``, with the disk's content and
            size.
            """
            await self._attempt.say(f"Creating {self.name}")
            if source is None:
                await cluster.create(new, disk["size_mb"])
                if disk["filesystem"]:
                    await self._format(new, disk, scratch)
                return
            if disk.get("kind") == "thin":
                if BASE not in await cluster.snapshots(source["path"]):
                    await cluster.create_snapshot(f"{source['path']}@{BASE}")
                await cluster.clone(f"{source['path']}@{BASE}", new)
            else:
                await cluster.copy(source["path"], new)
            await cluster.grow(new, disk["size_mb"])

        await self.publish(write)

    async def set_aside(self, metadata: Mapping[str, str]) -> None:
        """Rename the image to ``*.aside-*``, to free its name.

        Raises ``Failed`` if it is in use, or if this zone did not create it, since another cloud
        may need it.
        """
        if not metadata.get(OWNER, "").startswith(f"{self._zone} "):
            raise Failed(
                f"{self.name} exists, and this zone did not create it. Give the zone a pool of its"
                f" own, or run: rbd rename {self.name} NEW_NAME"
            )
        await self.require_unused()
        aside = f"{self.name}.aside-{self._attempt.unique_name()}"
        await self._attempt.say(f"{self.name} is left over: renaming it to {aside}")
        await self._attempt.check()
        await self.cluster.rename(self.name, aside)

    async def delete(self, disk: str = IMAGE) -> None:
        """Delete the image, its snapshots, its former images and any unfinished copy.

        An image with another owner stays. One with snapshots that the zone's database lacks is
        renamed to ``*.aside-*`` instead, with a warning. ``disk`` is the name under which the order
        lists the known snapshots. Raises ``Failed`` if the image is in use.
        """
        attempt = self._attempt
        cluster = self.cluster
        metadata = await self.metadata()
        if (
            metadata
            and self.is_owned(metadata)
            and (kept := await self._unexpected_snapshots(disk))
        ):
            await unexpected.report(attempt, [f"@{name}" for name in kept], f"{self.name}.aside-*")
            await self.set_aside(metadata)
        elif self.is_owned(metadata):
            await self.require_unused()
            await self.remove_snapshots()
            if metadata and self._former in metadata:
                await attempt.note(self._former, metadata[self._former])
        # An interrupted removal leaves data behind, although the name is gone.
        is_foreign = metadata is not None and not self.is_owned(metadata)
        for name in (self._partial,) if is_foreign else (self.name, self._partial):
            await attempt.check()
            await attempt.interruptible(cluster.remove(name))
        for name in (attempt.noted(self._former) or "").split():  # newest first, so clones first
            for snapshot in (await self.former_snapshots({self._former: name})).values():
                await self.remove_former_snapshot(snapshot)
            await attempt.check()
            await attempt.interruptible(cluster.remove(name))

    async def revert(self, snapshot: str) -> None:
        """Roll the image back to ``snapshot``. Raise ``Failed`` if the image is in use.

        The snapshot ``BASE``, from which disks are cloned, is deleted because it would be outdated.
        A rollback is not atomic, so it is first recorded in the metadata, and finished before any
        other use. For a snapshot in a former image, pass its full name.
        """
        await self.require_unused()
        await self.remove_snapshots(BASE)
        await self._attempt.check()
        await self.cluster.set_metadata(self.name, self._reverting, snapshot)
        await self.finish_revert({self._reverting: snapshot})

    async def begin_overwrite(self) -> None:
        """Prepare to overwrite the image: snapshot it, and record a pending revert to that
        snapshot.

        So an interrupted overwrite is undone before the image's next use. Raises ``Failed`` if the
        image is in use.
        """
        await self.require_unused()
        await self._attempt.check()
        await self.cluster.create_snapshot(f"{self.name}@{_OVERWRITTEN}")
        await self.cluster.set_metadata(self.name, self._reverting, _OVERWRITTEN)

    async def end_overwrite(self, *, is_complete: bool) -> None:
        """End an overwrite of the image: keep the new content if ``is_complete``, or else perform
        the pending revert.

        Then delete the snapshot that ``begin_overwrite`` took of the old content.
        """
        if is_complete:
            await self._attempt.check()
            await self.cluster.remove_metadata(self.name, self._reverting)
        await self.finish_revert(await self.metadata())
        await self.remove_snapshots(_OVERWRITTEN)

    async def finish_revert(self, metadata: Mapping[str, str] | None) -> None:
        """Perform the revert that the metadata marks as pending, if any, and clear that mark."""
        if metadata and (snapshot := metadata.get(self._reverting)):
            await self._attempt.say(f"Reverting {self.name} to snapshot {snapshot}")
            await self._attempt.check()
            if "@" in snapshot:
                await self.cluster.overwrite(self.name, snapshot)
            else:
                await self.cluster.roll_back(f"{self.name}@{snapshot}")
            await self.cluster.remove_metadata(self.name, self._reverting)

    async def remove_snapshots(self, only: str = "") -> None:
        """Delete all snapshots of the image, or just the one named ``only`` if it exists."""
        for name in await self.cluster.snapshots(self.name):
            if only in ("", name):
                await self._attempt.check()
                await self.cluster.remove_snapshot(f"{self.name}@{name}")

    async def require_unused(self) -> None:
        """Wait up to about 40 seconds for all clients to close the image, or raise ``Failed``.

        RBD's exclusive lock passes between writers, so only this check keeps a second one out.
        """
        deadline = clock() + _WATCH_SECONDS
        while clients := await self.cluster.clients(self.name):
            if clock() > deadline or self._attempt.is_overdue:
                raise Failed(
                    f"{self.name} is in use by a guest or another client at {clients[0]}."
                    " To find that guest, look for ZOMBIES in: onehost show"
                )
            await self._attempt.say(f"Waiting for {clients[0]} to close {self.name}")
            await self._attempt.pause(_POLL_SECONDS)

    async def _unexpected_snapshots(self, disk: str) -> list[str]:
        """Return the snapshots that are neither known to the order nor internal to the agent."""
        names = unexpected.snapshots(self._attempt, disk, await self.cluster.snapshots(self.name))
        own = (BASE, EXPORT, _OVERWRITTEN)
        return [name for name in names if not (name in own or CHECKPOINT_NAME.fullmatch(name))]

    async def _format(self, image: str, disk: Disk, scratch: str) -> None:
        """Build the disk's file system in a temporary file beside ``scratch``, and copy it into
        the RBD ``image``.
        """
        system = self._attempt.system
        lock = self._attempt.lock
        await system.make_directory(dirname(scratch))
        path = f"{scratch}.part-format"
        try:
            await system.create_disk(path, "raw", disk["size_mb"], disk["filesystem"], lock)
            await self.cluster.upload(path, "raw", image)
        finally:
            await disks.remove_partial(system, disks.local(scratch))
