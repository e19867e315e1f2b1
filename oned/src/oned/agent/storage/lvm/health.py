"""Checks that a host sees all disks of a volume group, and that the group's metadata has room."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

_RESERVE_BYTES = 16 << 10
_TAG_BYTES = 160
"""What a volume's tags grow by when its VM boots."""
_WARNING_SHARE = 0.6


class Health(NamedTuple):
    """A volume group as this host sees it.

    Attributes:
        missing: disks that it does not see, or that the metadata marks as missing.
        metadata_bytes: the size of the smallest metadata area. Two copies must fit into it.
        metadata_free: bytes by which the metadata can grow.
    """

    missing: int
    metadata_bytes: int
    metadata_free: int
    volumes: int

    @property
    def room(self) -> int:
        """The bytes of free metadata space that new volumes may use. It can be negative.

        This excludes a reserve, so that all existing volumes can still be activated and deleted.
        """
        return self.metadata_free - _RESERVE_BYTES - _TAG_BYTES * self.volumes

    @property
    def used_share(self) -> float:
        """The fraction of the metadata's capacity that is used or reserved, at most 1."""
        return min(1 - self.room / max(self.metadata_bytes / 2, 1), 1)


def incomplete(group: str, health: Health) -> str:
    """Return an error message if this host lacks disks of the group, otherwise "".

    Such a host must write nothing, because LVM would mark the disk as missing for all hosts.
    """
    if not health.missing:
        return ""
    return (
        f"This host lacks {health.missing} of the disks of {group}, so it changes nothing there."
        " Rescan the SAN, and with a devices file run: sudo lvm lvmdevices --adddev DEVICE. If"
        f" 'sudo pvs' then lists all, run on one host: sudo vgextend --restoremissing {group}"
        " DEVICE. Never run vgreduce --removemissing"
    )


def crowded(group: str, health: Health) -> str:
    """Return a warning if the group's metadata is at least 60% full, otherwise "".

    Free space in the group says nothing about that.
    """
    if health.used_share < _WARNING_SHARE:
        return ""
    state = "full" if health.room <= 0 else f"{health.used_share:.0%} full"
    return (
        f"The metadata of {group} is {state}. A full group takes no new volume, but its VMs still"
        " boot and can be deleted. To enlarge it, see 'onezone manual lvm#enlarge-a-group'"
    )


def findings(group: str, health: Health) -> Iterator[str]:
    """Return the messages about missing disks and nearly full metadata that apply."""
    return filter(None, (incomplete(group, health), crowded(group, health)))
