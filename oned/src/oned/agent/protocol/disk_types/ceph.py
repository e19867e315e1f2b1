"""RBD images, and what Ceph adds to orders.

A ``Location`` has the key ``ceph``, and ``pool/image`` as its path. A ``Measure`` has that key too,
and the pool as its directory.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Literal, TypedDict, cast

from oned.agent.protocol.disk_types import DiskType

DISK_TYPE = DiskType("RBD", 3, "ceph", clones_beside_image=True, order_key="ceph")


class Ceph(TypedDict):
    """How a host connects to a Ceph cluster. Empty values leave Ceph's defaults. None is secret.

    Attributes:
        monitors: each as ``host:port``.
        config: the path of ceph.conf on the host.
        key_file: the path of the user's key there, if it is in no keyring.
        secret: the UUID under which libvirt has that key.
        data_pool: an erasure-coded pool for the data of new images.
    """

    monitors: list[str]
    config: str
    user: str
    key_file: str
    secret: str
    data_pool: str


class Blocklist(TypedDict):
    """Add a host's IP addresses to the blocklists of these clusters, or remove them."""

    action: Literal["blocklist-add", "blocklist-remove"]
    clusters: list[Ceph]
    addresses: list[str]


def cluster_of(place: Mapping[str, object]) -> Ceph:
    """Return the Ceph connection settings in a ``Location`` or a ``Measure``."""
    return cast("Ceph", place[DISK_TYPE.order_key])


def vm_of_volume(name: str) -> str:
    """The VM's ID in the name of an RBD disk, such as ``one-3-7-0``; empty for other names."""
    match = re.fullmatch(r"one-(?:sys|[0-9]+)-([0-9]+)-[0-9]+(\.part-.*)?", name)
    return match[1] if match else ""
