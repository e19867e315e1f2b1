"""Images: the files or volumes in a datastore from which the disks of VMs are made.

Backups are images too. Servers never touch the data: they store an order for a storage host, and
apply its result later.

- ``model``, ``methods``, ``attributes``: the stored object, its API and template. Begin here.
- ``creation``, ``origins``, ``uploads``, ``urls``: new images, and where their data comes from.
- ``files``, ``progress``: the orders that create and delete the data.
- ``disks``: how VMs acquire and release images.
- ``snapshots``, ``snapshot_tree``: snapshots.
- ``saved_tpms``: the encrypted TPM state of a restored backup.
- ``uefi_variables``: the variables that were saved with a boot disk.
- ``backups``, ``increments``: backup images.
- ``adoption``: takes over the images of an imported OpenNebula.
- ``restore_guard``: protects images after a restore of the zone.
"""

from oned.resources.images.creation import clone
from oned.resources.images.disks import acquire, acquire_file, find, location, release
from oned.resources.images.files import delete, finish
from oned.resources.images.methods import register
from oned.resources.images.model import RESOURCE, Image, State, Type

__all__ = [
    "RESOURCE",
    "Image",
    "State",
    "Type",
    "acquire",
    "acquire_file",
    "clone",
    "delete",
    "find",
    "finish",
    "location",
    "register",
    "release",
]
