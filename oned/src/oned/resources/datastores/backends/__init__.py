"""The server's half of the storage backends. ``oned.agent.storage`` has the host's half.

A *backend* describes one kind of storage: its capabilities, settings and names of volumes. Begin
with ``interface``. Each subfolder (``files``, ``ceph``, ``lvm``) has ``BACKENDS``, which implement
it and share one disk type. ``surveys`` has the types for checking the volumes of an import. See
docs/development/storage-backends.md.
"""

from collections.abc import Callable, Mapping
from importlib import import_module
from pkgutil import iter_modules

from oned.agent.protocol import Disk, disk_types
from oned.resources.datastores.backends.files import LOCAL as LOCAL
from oned.resources.datastores.backends.interface import Backend as Backend


def _discover() -> tuple[Backend, ...]:
    """Import the subpackages, and return all their backends, sorted by disk type."""
    folders = (module.name for module in iter_modules(__path__, f"{__name__}.") if module.ispkg)
    backends = (backend for name in folders for backend in import_module(name).BACKENDS)
    return tuple(sorted(backends, key=lambda backend: backend.disk_type.number))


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
    """Return the backend of a DISK. It is ``LOCAL`` for any file, even in a shared datastore."""
    return _BY_DISK_TYPE.get(disk.get("DISK_TYPE", ""), LOCAL).of_disk(disk)


def of_number(disk_type: int) -> Backend:
    """Return the first backend with an image's numeric DISK_TYPE, or else ``LOCAL``."""
    return next((it for it in ALL if it.disk_type.number == disk_type), LOCAL)


def of_order(disk: Disk) -> Backend:
    """Return the backend for ``disk``, a disk's description as it is sent to a host.

    If several backends share that disk type, the first is returned: ``LOCAL`` for any file.
    """
    name = disk_types.backend_of(disk.get("volume"))
    return next(it for it in ALL if it.disk_type.backend == name)


def titles(is_able: Callable[[Backend], bool]) -> str:
    """Return the titles of the backends that satisfy ``is_able``, joined by "or"."""
    return " or ".join(dict.fromkeys(it.title for it in ALL if is_able(it)))
