"""The kinds of volumes: what the server, the host and fsck all know of a storage backend.

Files are declared here. Any other backend has a module in this folder with its ``DISK_TYPE``, and
with the types of whatever else it adds to orders.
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
        is_copied = tm_mad in self.copying_drivers
        return self._replace(clones_beside_image=False) if is_copied else self


FILE = DiskType("FILE", 0, "files", is_in_directory=True)


@cache
def declared() -> tuple[DiskType, ...]:
    """All disk types, by number."""
    modules = (import_module(it.name) for it in iter_modules(__path__, f"{__name__}."))
    found = sorted([FILE, *(it.DISK_TYPE for it in modules)], key=lambda it: it.number)
    assert len({it.name for it in found}) == len({it.number for it in found}) == len(found)
    return tuple(found)


@cache
def named(name: str) -> DiskType:
    """Look up the DISK_TYPE of a DISK. An imported one may have none, or an unsupported one."""
    return next((it for it in declared() if it.name == name), FILE)


def backend_of(place: Mapping[str, object] | None) -> str:
    """Name the backend of a ``Location`` or a ``Measure``. None stands for a file."""
    if place is None:
        return FILE.backend
    keyed = (it.backend for it in declared() if it.order_key in place)
    return str(place.get("backend") or next(keyed, FILE.backend))


def is_file(location: Mapping[str, object] | None) -> bool:
    return backend_of(location) == FILE.backend
