"""Parses ``/proc/self/mounts``, and finds unsafe options of NFS mounts. No mount is accessed."""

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
    """Return the visible mounts by their mount point. The root directory's key is ""."""
    mounts = {}
    for line in filter(None, table.split("\n")):
        _, escaped, kind, options, *_ = line.split(" ")
        point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), escaped).rstrip("/")
        mounts[point] = Mount(point, kind, tuple(options.split(",")))
    return mounts


def mount_of(mounts: Mapping[str, Mount], path: str) -> Mount:
    """Return the mount that contains ``path``, which must be free of symbolic links."""
    while path not in mounts and path:
        path = path.rpartition("/")[0]
    return mounts.get(path, Mount("", "", ()))


def faults(mount: Mount) -> list[Fault]:
    """Return the cause and remedy for each NFS option that makes a mount unsafe for VM disks."""
    risks = []
    for options, fault in _NFS_FAULTS.items() if mount.kind in ("nfs", "nfs4") else ():
        if option := next((it for it in options if it in mount.options), None):
            risks.append(Fault(fault.cause.format(option), fault.remedy.format(option)))
    return risks


def warnings(table: str, directories: Iterable[str]) -> list[str]:
    """Return a warning for each unsafe mount that holds one of ``directories``, up to a limit.

    ``table`` is the text of ``/proc/self/mounts``. The paths must be free of symbolic links.
    """
    mounts = parse(table)
    return [
        f"{mount.point or '/'} {UNSAFE_MOUNT}: {'; '.join(risk.cause for risk in risks)}."
        f" Mount it {', and '.join(risk.remedy for risk in risks)}"
        for mount in sorted({mount_of(mounts, path) for path in directories})
        if (risks := faults(mount))
    ][:WARNINGS_MAX]
