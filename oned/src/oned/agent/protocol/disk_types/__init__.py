"""Declares the disk types: the facts about a storage backend that server, agent and fsck share.

Begin with ``DiskType`` below. The type for plain files is declared here. Each other backend
(``ceph``, ``lvm``) has a module with its ``DISK_TYPE``, and the types that it adds to orders. In
orders, a ``Location`` identifies a file or volume, and a ``Measure`` a datastore's storage.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules
from typing import NamedTuple


class DiskType(NamedTuple):
    """One value of OpenNebula's DISK_TYPE. No two backends' folders share one.

    Attributes:
        name: in a DISK, and in a datastore's template.
        number: in the body of an image or a datastore.
        backend: the name of its folders, and the value of ``backend`` in its orders.
        is_in_directory: its disks are files in their VM's directory, and go where that goes.
        clones_beside_image: a clone takes space and quota in its image's datastore, and not in
            the system datastore.
        order_key: a key that identifies its orders in place of ``backend``.
        copying_drivers: the values of TM_MAD with which its images are files, and clones are in
            the system datastore.
    """

    name: str
    number: int
    backend: str
    is_in_directory: bool = False
    clones_beside_image: bool = False
    order_key: str = ""
    copying_drivers: tuple[str, ...] = ()

    def with_driver(self, tm_mad: str) -> DiskType:
        """Return this disk type as it behaves with the transfer driver ``tm_mad``.

        The drivers in ``copying_drivers`` put a VM's clones in the system datastore instead of the
        image's. For them, return a copy whose ``clones_beside_image`` is False, and otherwise
        ``self``.
        """
        is_copied = tm_mad in self.copying_drivers
        return self._replace(clones_beside_image=False) if is_copied else self


FILE = DiskType("FILE", 0, "files", is_in_directory=True)


@cache
def declared() -> tuple[DiskType, ...]:
    """Import the modules of this package, and return all disk types, sorted by number."""
    modules = (import_module(module.name) for module in iter_modules(__path__, f"{__name__}."))
    kinds = sorted([FILE, *(module.DISK_TYPE for module in modules)], key=lambda kind: kind.number)
    assert len({kind.name for kind in kinds}) == len({kind.number for kind in kinds}) == len(kinds)
    return tuple(kinds)


@cache
def named(name: str) -> DiskType:
    """Return the disk type with this name, or ``FILE`` if there is none.

    An imported DISK may have no DISK_TYPE, or an unsupported one.
    """
    return next((it for it in declared() if it.name == name), FILE)


def backend_of(place: Mapping[str, object] | None) -> str:
    """Return the name of the backend of a ``Location`` or ``Measure``; "files" for None."""
    if place is None:
        return FILE.backend
    keyed = (kind.backend for kind in declared() if kind.order_key in place)
    return str(place.get("backend") or next(keyed, FILE.backend))


def is_file(location: Mapping[str, object] | None) -> bool:
    """Return True if ``location`` is a plain file or None, and not a Ceph or LVM volume."""
    return backend_of(location) == FILE.backend
