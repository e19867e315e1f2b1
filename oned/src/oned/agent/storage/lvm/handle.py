"""An order's handle on one logical volume, with its snapshots and unfinished copies.

Each placement records its epoch in a tag on the VM's volumes.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from oned.agent.errors import Failed
from oned.agent.execution import group_locks
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Location
from oned.agent.protocol.disk_types.lvm import pool_of, snapshot_prefix
from oned.agent.storage.lvm import health, tags
from oned.agent.storage.lvm.facet import LVM, Group, Lv

PARTIAL = ".part-"
"""In the name of a volume that is being filled. No guest gets it, since it may hold old data."""
NEXT = ".next"
"""The suffix of a complete volume that is about to replace the one without the suffix."""
EXPORT = ".export"
"""The suffix of the snapshot from which a running guest's disk is copied."""
ASIDE = ".aside-"
"""In the name of a leftover volume that was renamed, as that of another VM with the same ID."""

Found = dict[str, Lv]
"""A listing of a volume group: its logical volumes by name."""


class VolumeHandle:
    """An order's access to one logical volume, which need not exist.

    With an ``epoch``, the volume is a VM's disk, and a later placement rejects this order.
    """

    def __init__(self, attempt: Attempt, location: Location, epoch: int | None = None) -> None:
        """Refer to the volume at ``location``, which need not exist.

        ``epoch`` is None for an image.
        """
        self.attempt = attempt
        self.path = location["path"]
        self.epoch = epoch
        self.group_name, _, self.name = self.path.partition("/")
        self.group = attempt.system.facet(LVM)(self.group_name, attempt.lock)
        self.pool = pool_of(location)
        self.owner = tags.zone(attempt) + location.get("owner", attempt.order["subject"])
        self.epoch_tag = "" if epoch is None else f"{tags.epochs(attempt)}{epoch}"
        self.next = self.name + NEXT
        self._snapshots = snapshot_prefix(self.name)
        self._last: Found = {}

    @property
    def new_tags(self) -> list[str]:
        """The tags for a new volume: its owner, and its epoch if it has one."""
        return list(filter(None, (self.owner, self.epoch_tag)))

    async def read(self) -> Found:
        """List and cache the group's volumes. Raise ``Failed`` if the VM has a later epoch."""
        listing = await self.group.volumes()
        if self.is_outdated(listing):
            raise Failed(
                f"The VM has moved on: {self.path} belongs to its placement of epoch"
                f" {tags.latest_epoch(self.attempt, listing.values())}, and this request is from"
                f" epoch {self.epoch}"
            )
        self._last = listing
        return listing

    async def recent(self) -> Found:
        """Return the cached listing of the group, or else ``read`` it.

        ``locked`` clears the cache.
        """
        return self._last or await self.read()

    def is_outdated(self, found: Found) -> bool:
        """Return True if any volume of the VM has a later epoch than this order's."""
        return self.epoch is not None and self.epoch < tags.latest_epoch(
            self.attempt, found.values()
        )

    async def require_whole(self) -> None:
        """Raise ``Failed`` unless this host sees all disks of the group."""
        if problem := health.incomplete(self.group_name, await self.group.health()):
            raise Failed(problem)

    @asynccontextmanager
    async def locked(self, *, checks_epoch: bool = True) -> AsyncIterator[tuple[Group, Found]]:
        """Lock the volume group across hosts, and yield a ``Group`` and a fresh listing.

        Make all changes through that ``Group``. Raises ``Failed`` if this host lacks a disk of the
        group or, with ``checks_epoch``, if the VM has a later epoch.
        """
        async with group_locks.hold(self.attempt, self.group_name) as lock:
            await self.require_whole()
            listing = await (self.read() if checks_epoch else self.group.volumes())
            await self.attempt.check()
            try:
                yield (
                    self.attempt.system.facet(LVM)(self.group_name, self.attempt.lock, lock),
                    listing,
                )
            finally:
                self._last = {}

    def current(self, found: Found) -> Lv | None:
        """Return the logical volume that has this disk's current data, or None if there is none.

        That is ``NAME.next`` if a revert or restore has yet to rename it, and otherwise ``NAME``
        itself.
        """
        return found.get(self.next) or found.get(self.name)

    def is_owned(self, volume: Lv | None) -> bool:
        """Return True if a volume is tagged with the VM or image that the order expects."""
        return volume is not None and self.owner in volume.tags

    def is_known(self, volume: Lv) -> bool:
        """Return True if the order's VM owns ``volume``, and has created or used it since the
        zone's last restore.

        If the zone's database lacks such a volume, it is only a leftover of a fenced host or a
        failed deletion.
        """
        return self.is_owned(volume) and bool(tags.named(volume, tags.epochs(self.attempt)))

    def require_no_other_owner(self, volume: Lv) -> None:
        """Raise ``Failed`` if another VM or image of this zone owns the volume.

        Call this before changing an image in place. One without an owner, as registered by SOURCE,
        passes.
        """
        if (owner := tags.value(volume, tags.zone(self.attempt))) and not self.is_owned(volume):
            raise Failed(f"{self.path} belongs to {owner}")

    def snapshot(self, number: int) -> str:
        """Return the name of the logical volume for the snapshot with this ID."""
        return f"{self._snapshots}{number}"

    def snapshots(self, found: Found) -> list[int]:
        """Return the IDs of the volume's snapshots, in ascending order."""
        matches = (re.fullmatch(rf"{re.escape(self._snapshots)}([0-9]+)", name) for name in found)
        return sorted(int(match[1]) for match in matches if match)

    def partials(self, found: Found) -> list[Lv]:
        """Return the volume's unfinished copies."""
        return [volume for volume in found.values() if volume.name.startswith(self.name + PARTIAL)]

    def family(self, found: Found) -> list[Lv]:
        """Return the volume's snapshots (also that of an export), the volume, and its replacement
        ``NAME.next``.

        They are in this order, and those that do not exist are left out.
        """
        names = *map(self.snapshot, self.snapshots(found)), self.name + EXPORT, self.name, self.next
        return [found[it] for it in names if it in found]
