"""The server's half of the storage backends. ``oned.agent.storage`` has the host's half.

Each subfolder has ``BACKENDS``, which implement ``interface`` and share one disk type.
See docs/development/storage-backends.md.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from importlib import import_module
from pkgutil import iter_modules

from oned.agent.protocol import Disk, disk_types
from oned.resources.datastores.backends.files import LOCAL as LOCAL
from oned.resources.datastores.backends.interface import Backend as Backend


def _discover() -> tuple[Backend, ...]:
    folders = (it.name for it in iter_modules(__path__, f"{__name__}.") if it.ispkg)
    found = (backend for name in folders for backend in import_module(name).BACKENDS)
    return tuple(sorted(found, key=lambda it: it.disk_type.number))


ALL = _discover()
BY_TM_MAD = {driver: it for it in ALL for driver in it.tm_mads}
DS_MADS = tuple(dict.fromkeys(it.ds_mad for it in ALL))
CDROM_TYPES = frozenset(it.cdrom_type for it in ALL)

DERIVED = frozenset(name for it in ALL for name in it.system_attributes() | it.image_attributes())
"""The attributes of a datastore's template that follow from its backend."""

DISK_ITEMS = tuple({name: 0 for it in ALL for name in (it.volume_item, *it.settings) if name})
"""The items that backends add to a DISK."""

_BY_DISK_TYPE = {it.disk_type.name: it for it in reversed(ALL)}


def of_disk(disk: Mapping[str, str]) -> Backend:
    """Return the backend of a DISK. For any file it is ``LOCAL``: its datastore tells more."""
    return _BY_DISK_TYPE.get(disk.get("DISK_TYPE", ""), LOCAL).of_disk(disk)


def of_number(disk_type: int) -> Backend:
    """As ``of_disk``, for the DISK_TYPE of an image."""
    return next((it for it in ALL if it.disk_type.number == disk_type), LOCAL)


def of_order(disk: Disk) -> Backend:
    """As ``of_disk``, for a disk as hosts get it."""
    name = disk_types.backend_of(disk.get("volume"))
    return next(it for it in ALL if it.disk_type.backend == name)


def titles(is_able: Callable[[Backend], bool]) -> str:
    """Name the backends with a capability, for a message."""
    return " or ".join(dict.fromkeys(it.title for it in ALL if is_able(it)))
