"""Images: the files in a datastore that the disks of VMs are copied from."""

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
