"""Reads ``/proc/self/mounts``, and judges the options of NFS mounts. No mount is touched."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from oned.agent.protocol import UNSAFE_MOUNT

WARNINGS_MAX = 4

_NETWORK_FILE_SYSTEM = re.compile(
    r"nfs4?|ceph|cifs|smb3|gfs2|ocfs2|lustre|gpfs|beegfs|virtiofs|9p"
    r"|fuse\.(glusterfs|ceph-fuse|mfs|lizardfs|juicefs|quobyte)"
)


class Mount(NamedTuple):
    point: str
    kind: str
    options: tuple[str, ...]

    @property
    def is_network(self) -> bool:
        return bool(_NETWORK_FILE_SYSTEM.fullmatch(self.kind))


class Fault(NamedTuple):
    """What a mount option risks, and how to mount instead: ``remedy`` follows "Mount it"."""

    cause: str
    remedy: str


_NFS_FAULTS = {
    ("vers=2", "vers=3"): Fault(
        "with {}, the server keeps the locks of a dead host, so its VMs cannot restart elsewhere",
        "with vers=4.2 or 4.1",
    ),
    # QEMU's locks are not those of flock(2), so local_lock=flock does no harm.
    ("nolock", "local_lock=all", "local_lock=posix"): Fault(
        "with {}, two hosts can open one disk", "without {}"
    ),
    ("soft", "softerr"): Fault(
        "with {}, guests lose writes when the server is slow or restarts", "with hard"
    ),
    ("nocto",): Fault("with {}, this host can miss what another one has written", "without {}"),
}


def parse(table: str) -> dict[str, Mount]:
    """Return the visible mounts by their mount point. That of the root directory is empty."""
    found = {}
    for line in filter(None, table.split("\n")):
        _, escaped, kind, options, *_ = line.split(" ")
        point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), escaped).rstrip("/")
        found[point] = Mount(point, kind, tuple(options.split(",")))
    return found


def mount_of(mounts: Mapping[str, Mount], path: str) -> Mount:
    """Return the mount that holds a real path."""
    while path not in mounts and path:
        path = path.rpartition("/")[0]
    return mounts.get(path, Mount("", "", ()))


def faults(mount: Mount) -> list[Fault]:
    """List why a mount is unsafe for the disks of VMs."""
    found = []
    for options, fault in _NFS_FAULTS.items() if mount.kind in ("nfs", "nfs4") else ():
        if option := next((it for it in options if it in mount.options), None):
            found.append(Fault(fault.cause.format(option), fault.remedy.format(option)))
    return found


def warnings(table: str, directories: Iterable[str]) -> list[str]:
    """Return a warning for each unsafe mount that holds one of these real paths."""
    mounts = parse(table)
    return [
        f"{mount.point or '/'} {UNSAFE_MOUNT}: {'; '.join(it.cause for it in found)}."
        f" Mount it {', and '.join(it.remedy for it in found)}"
        for mount in sorted({mount_of(mounts, it) for it in directories})
        if (found := faults(mount))
    ][:WARNINGS_MAX]
