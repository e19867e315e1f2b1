"""Datastores: the storage for images, backups and the disks of VMs. None is on a front-end.

The drivers DS_MAD and TM_MAD select a backend, such as files or Ceph. A *datastore bridge* is a
host from BRIDGE_LIST, which creates and deletes the images.

- ``model``, ``methods``: the stored object and its API. Begin here.
- ``attributes``: validates and completes the template.
- ``space``, ``measurements``: choose a host for the datastore, and track its free space.
- ``repositories``, ``buckets``: the settings of backup datastores.
- ``unverified``: the backups that must be verified after a restore of the zone.
- ``backends``: the differences between storage systems.
"""

from oned.resources.datastores.methods import RESOURCE, register
from oned.resources.datastores.model import Datastore, Type
from oned.resources.datastores.space import check_space, is_checked, required_target, target

__all__ = [
    "RESOURCE",
    "Datastore",
    "Type",
    "check_space",
    "is_checked",
    "register",
    "required_target",
    "target",
]
