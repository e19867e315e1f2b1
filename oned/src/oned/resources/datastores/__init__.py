"""Datastores: the directories that hold images, and the disks of VMs. None is on a front-end."""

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
