"""Describes the data that an order may delete. The host keeps everything else.

The database may be older than the host's files, as after a restore. So the work of such an order
has the key ``expected``, with an ``Expected``. An order without that key is not restricted.
"""

from __future__ import annotations

from typing import TypedDict

IMAGE = "image"
"""Stands for the disk's name in an order about an image."""


class _ExpectedOptions(TypedDict, total=False):
    is_moving: bool


class Expected(_ExpectedOptions):
    """The data of a VM or an image that the zone knows.

    Attributes:
        disks: the next snapshot ID of each disk, by name. The zone has given out all lower IDs.
        files: the other files in a VM's directory, such as the descriptions of system snapshots.
        is_moving: the directory moves to or from a storage host. Files of other tools move with
            it, so only unknown disks and snapshots stay behind.
    """

    disks: dict[str, int]
    files: list[str]
