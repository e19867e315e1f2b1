"""Adds up the space of hosts and datastores, counting storage that they share once.

No ID of a file system is stored. Two measurements are taken for the same file system if they have
the same size, and either come from one host, or one is shared and both are about equally full.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable
from typing import NamedTuple

from oned.resources.datastores.model import Datastore
from oned.resources.hosts.reports import DISK_CHANGE


class Space(NamedTuple):
    """The measured total and free space of one file system or storage pool.

    Attributes:
        host: the only host that has this file system; empty if it is shared.
        system: identifies a storage system other than a file system, such as a Ceph cluster.
        pool: its part of the ``system``. The pools of one system share their free space.
    """

    total_mb: int
    free_mb: int
    host: str = ""
    system: Hashable = None
    pool: str = ""


def of_datastore(store: Datastore) -> Space | None:
    """Return a datastore's measured space, or None if it does not count towards the total.

    Backup datastores, unmeasured ones, and directories on each host do not count.
    """
    if store.is_backup or not (store.has_own_space and store.total_mb):
        return None
    space = Space(store.total_mb, store.free_mb, store.storage_host)
    if location := store.backend.space_of(store):
        return space._replace(system=location[0], pool=location[1])
    is_separate = store.is_dummy or store.backend.measure(store).get("backend")
    return space._replace(system=store.oid) if is_separate else space


def total(spaces: Iterable[Space]) -> Space:
    """Return the total and free space of ``spaces``, counting shared storage only once."""
    systems: dict[Hashable, dict[str, Space]] = defaultdict(dict)
    shared: dict[int, list[Space]] = defaultdict(list)
    for space in sorted(spaces, key=lambda space: bool(space.host)):
        if space.system is not None:
            systems["system", space.system][space.pool] = space
        elif not any(_is_as_full(space, other) for other in shared[space.total_mb]):
            systems[space.host or space, space.total_mb][""] = space
            shared[space.total_mb] += [] if space.host else [space]
    free = sum(max(space.free_mb for space in pools.values()) for pools in systems.values())
    used = sum(
        space.total_mb - space.free_mb for pools in systems.values() for space in pools.values()
    )
    return Space(used + free, free)


def _is_as_full(one: Space, other: Space) -> bool:
    """Return True if two measurements' free space differs by at most the ratio ``DISK_CHANGE``.

    They were measured at different times, and a host's figure is stored only if it changes enough.
    """
    return abs(one.free_mb - other.free_mb) <= DISK_CHANGE * max(one.free_mb, other.free_mb)
