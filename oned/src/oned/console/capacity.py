"""Adds up the space of hosts and datastores, counting storage that they share once.

No ID of a file system is stored. Two measurements are taken for the same file system if they have
the same size, and either come from one host, or one is shared and both are about equally full.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from typing import NamedTuple

from oned.resources.datastores.model import Datastore
from oned.resources.hosts.reports import DISK_CHANGE


class Space(NamedTuple):
    """A measurement.

    Attributes:
        host: the only host that has this file system; empty if it is shared.
        system: identifies storage that is no file system.
        pool: its part of the ``system``. The pools of one system share their free space.
    """

    total_mb: int
    free_mb: int
    host: str = ""
    system: Hashable = None
    pool: str = ""


def of_datastore(store: Datastore) -> Space | None:
    """Return None for backups, for what is not measured, and for directories on each host."""
    if store.is_backup or not (store.has_own_space and store.total_mb):
        return None
    space = Space(store.total_mb, store.free_mb, store.storage_host)
    if found := store.backend.space_of(store):
        return space._replace(system=found[0], pool=found[1])
    is_separate = store.is_dummy or store.backend.measure(store).get("backend")
    return space._replace(system=store.oid) if is_separate else space


def total(spaces: Iterable[Space]) -> Space:
    """Return the sum of the distinct storage behind these measurements."""
    systems: dict[Hashable, dict[str, Space]] = defaultdict(dict)
    shared: dict[int, list[Space]] = defaultdict(list)
    for it in sorted(spaces, key=lambda it: bool(it.host)):
        if it.system is not None:
            systems["system", it.system][it.pool] = it
        elif not any(_is_as_full(it, other) for other in shared[it.total_mb]):
            systems[it.host or it, it.total_mb][""] = it
            shared[it.total_mb] += [] if it.host else [it]
    free = sum(max(it.free_mb for it in pools.values()) for pools in systems.values())
    used = sum(it.total_mb - it.free_mb for pools in systems.values() for it in pools.values())
    return Space(used + free, free)


def _is_as_full(one: Space, other: Space) -> bool:
    """They were measured at different times, and a host's figure is stored only if it changes."""
    return abs(one.free_mb - other.free_mb) <= DISK_CHANGE * max(one.free_mb, other.free_mb)
