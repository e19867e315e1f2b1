"""One logical volume with its snapshots and unfinished copies, as an order sees them."""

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
"""Being filled. No guest gets such a volume, since it may hold earlier data."""
NEXT = ".next"
"""Complete, and about to replace the volume."""
EXPORT = ".export"
"""The snapshot from which a running guest's disk is copied."""
ASIDE = ".aside-"
"""Left by another VM or image with the same ID."""

Found = dict[str, Lv]


class VolumeHandle:
    """An order's access to one logical volume, which need not exist.

    With an ``epoch``, the volume is a VM's disk, and a later placement rejects this order.
    """

    def __init__(self, attempt: Attempt, location: Location, epoch: int | None = None) -> None:
        self.attempt, self.path, self.epoch = attempt, location["path"], epoch
        self.group_name, _, self.name = self.path.partition("/")
        self.group = attempt.system.facet(LVM)(self.group_name, attempt.lock)
        self.pool = pool_of(location)
        self.owner = tags.zone(attempt) + location.get("owner", attempt.order["subject"])
        self.epoch_tag = "" if epoch is None else f"{tags.epochs(attempt)}{epoch}"
        self.next, self._snapshots = self.name + NEXT, snapshot_prefix(self.name)
        self._last: Found = {}

    @property
    def new_tags(self) -> list[str]:
        return list(filter(None, (self.owner, self.epoch_tag)))

    async def read(self) -> Found:
        """List the group. Raises ``Failed`` if a later placement has taken the VM over."""
        found = await self.group.volumes()
        if self.is_outdated(found):
            raise Failed(
                f"The VM has moved on: {self.path} belongs to its placement of epoch"
                f" {tags.latest_epoch(self.attempt, found.values())}, and this order is from epoch"
                f" {self.epoch}"
            )
        self._last = found
        return found

    async def recent(self) -> Found:
        """As ``read``, but reuse the last listing unless this object has taken the lock since."""
        return self._last or await self.read()

    def is_outdated(self, found: Found) -> bool:
        return self.epoch is not None and self.epoch < tags.latest_epoch(
            self.attempt, found.values()
        )

    async def require_whole(self) -> None:
        """Raise ``Failed`` unless this host sees all disks of the group."""
        if problem := health.incomplete(self.group_name, await self.group.health()):
            raise Failed(problem)

    @asynccontextmanager
    async def locked(self, *, checks_epoch: bool = True) -> AsyncIterator[tuple[Group, Found]]:
        """Keep other hosts from changing the group. Only the yielded ``Group`` may change it."""
        async with group_locks.hold(self.attempt, self.group_name) as lock:
            await self.require_whole()
            found = await (self.read() if checks_epoch else self.group.volumes())
            await self.attempt.check()
            try:
                yield (
                    self.attempt.system.facet(LVM)(self.group_name, self.attempt.lock, lock),
                    found,
                )
            finally:
                self._last = {}

    def current(self, found: Found) -> Lv | None:
        """The volume, or what is about to replace it."""
        return found.get(self.next) or found.get(self.name)

    def is_owned(self, volume: Lv | None) -> bool:
        return volume is not None and self.owner in volume.tags

    def is_known(self, volume: Lv) -> bool:
        """Whether this VM has created or used it since the zone was last restored.

        If the zone does not list such a volume, a fenced host or a failed deletion has left it.
        """
        return self.is_owned(volume) and bool(tags.named(volume, tags.epochs(self.attempt)))

    def require_no_other_owner(self, volume: Lv) -> None:
        """For an image that is changed in place. One that was registered by SOURCE has no owner."""
        if (owner := tags.value(volume, tags.zone(self.attempt))) and not self.is_owned(volume):
            raise Failed(f"{self.path} belongs to {owner}")

    def snapshot(self, number: int) -> str:
        return f"{self._snapshots}{number}"

    def snapshots(self, found: Found) -> list[int]:
        matches = (re.fullmatch(rf"{re.escape(self._snapshots)}([0-9]+)", it) for it in found)
        return sorted(int(it[1]) for it in matches if it)

    def partials(self, found: Found) -> list[Lv]:
        return [it for it in found.values() if it.name.startswith(self.name + PARTIAL)]

    def family(self, found: Found) -> list[Lv]:
        """All but its unfinished copies. The volume itself comes last."""
        names = *map(self.snapshot, self.snapshots(found)), self.name + EXPORT, self.name, self.next
        return [found[it] for it in names if it in found]
