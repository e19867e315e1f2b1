"""Where the judge finds a disk or an image that is not a file: in Ceph, or in a volume group."""

from collections.abc import Mapping

from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.files import FileSystem


def name_of(disk: Mapping[str, str]) -> str:
    """The name of a DISK's volume; empty if it is a file."""
    return disk.get("RBD_NAME") or disk.get("LV_NAME", "")


def is_logical(name: str) -> bool:
    return name.startswith("vg-")


def path_of(files: FileSystem, name: str) -> str:
    """Where hosts have a file or a volume. A complete replacement counts as the volume."""
    if not is_logical(name):
        return ceph.path_of(name)
    path = f"{lvm.ROOT}/{name}"
    return f"{path}.next" if files.find(f"{path}.next") else path
