"""Logical volumes, under OpenNebula's names, and what LVM adds to orders.

A ``Location`` has ``group/volume`` as its path. With the key ``pool``, a new volume is thin, and in
that pool. A ``Measure`` has the group as its directory. With the key ``fallback``, a host without
that group measures this directory instead.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from oned.agent.protocol.disk_types import DiskType

DISK_TYPE = DiskType("BLOCK", 2, "lvm", clones_beside_image=True, copying_drivers=("fs_lvm_ssh",))

COPY_PREFIX, CLONE_PREFIX = "lv-one-", "vm-one-"
"""Followed by a VM's ID, they begin the names of its volumes with fs_lvm_ssh, and with lvm."""

ALLOW_SUDO = (
    "echo 'oneadmin ALL=(root) NOPASSWD: /usr/sbin/lvm, /usr/sbin/dmsetup'"
    " | sudo tee /etc/sudoers.d/oneadmin-lvm"
)


def pool_of(location: Mapping[str, object]) -> str:
    """Return the name of a location's thin pool, or "" if it has none."""
    return str(location.get("pool", ""))


def snapshot_prefix(name: str) -> str:
    """Return how the names of a volume's snapshots begin. The snapshot's ID follows."""
    return f"{name}_s" if name.startswith(COPY_PREFIX) else f"{name}_one_s"


def old_snapshot_names(name: str, number: int) -> tuple[str, str]:
    """Return two possible LV names for snapshot ``number`` of the volume ``name``.

    The first is the one used now, and the second is that of OpenNebula 7.0's ``lvm`` driver.
    """
    return f"{snapshot_prefix(name)}{number}", f"{name}_s{number}"


def mapped_name(path: str) -> str:
    """The device mapper's name for ``group/volume``."""
    return path.replace("-", "--").replace("/", "-")


def vm_of_volume(name: str) -> str:
    """The VM's ID in the name of its disk, snapshot or pool; empty for other names."""
    match = re.match(rf"(?:{COPY_PREFIX}|{CLONE_PREFIX})([0-9]+)-", name)
    return match[1] if match else ""
