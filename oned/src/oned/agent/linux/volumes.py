"""Overlays, links, QEMU's image locks and the mount table."""

from __future__ import annotations

import fcntl
import os
import re
import struct
from collections.abc import Iterable
from typing import NamedTuple

from oned.agent.facets.volumes import Volumes
from oned.agent.linux import disks, files, programs
from oned.agent.protocol import UNSAFE_LOCKS
from oned.agent.system import Lock

_FLOCK = struct.Struct("hhqqi4x")
_NETWORK_FILE_SYSTEM = re.compile(
    r"nfs4?|ceph|cifs|smb3|gfs2|ocfs2|lustre|gpfs|beegfs|virtiofs|9p"
    r"|fuse\.(glusterfs|ceph-fuse|mfs|lizardfs|juicefs|quobyte)"
)
_LOCAL_LOCKS = frozenset(("nolock", "local_lock=all", "local_lock=posix"))
"""QEMU's locks are not those of flock(2), so ``local_lock=flock`` does no harm."""
_WARNINGS_MAX = 4


class _Mount(NamedTuple):
    point: str
    kind: str
    options: tuple[str, ...]


class _Volumes:
    async def create_overlay(self, path: str, base: str, size_mb: int, lock: Lock) -> None:
        # This also rejects a base that names further files. With -u, qemu-img does not open it.
        size_mb = max(size_mb, await files.in_thread(disks.virtual_mb, base, "qcow2"))
        options = ("-f", "qcow2", "-u", "-F", "qcow2", "-b", base)
        await programs.run("qemu-img", "create", *options, path, f"{size_mb}M", lock=lock)

    async def link(self, path: str, target: str) -> None:
        await files.in_thread(lambda name: os.symlink(target, name), path)

    async def is_link(self, path: str) -> bool:
        return await files.in_thread(os.path.islink, path)

    async def is_in_use(self, path: str) -> bool:
        return await files.in_thread(_is_locked, path)

    async def is_mounted(self, directory: str) -> bool:
        return await files.in_thread(_is_mounted, directory)


def facet() -> Volumes:
    return _Volumes()


def _is_locked(path: str) -> bool:
    """Only tests for a lock: taking one could make a guest's start fail."""
    if os.path.islink(path) or not os.path.isfile(path) or not os.access(path, os.R_OK):
        return False
    with open(path, "rb") as file:
        found = fcntl.fcntl(file, fcntl.F_GETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
    return bool(_FLOCK.unpack(found)[0] != fcntl.F_UNLCK)


def _is_mounted(directory: str) -> bool:
    if os.path.islink(directory) and not os.path.exists(directory):
        return False
    return has_mount(mount_table(), *map(os.path.realpath, (directory, os.path.dirname(directory))))


def mount_table() -> str:
    with open("/proc/self/mounts", errors="surrogateescape") as file:
        return file.read()


def has_mount(table: str, directory: str, datastores: str) -> bool:
    """Whether a mount table puts a real path on other storage than the host's own."""
    mounts = _mounts(table)
    own = _mount_of(mounts, directory)
    is_network = _NETWORK_FILE_SYSTEM.fullmatch(own.kind)
    return bool(is_network) or own.point not in ("", _mount_of(mounts, datastores).point)


def lock_warnings(table: str, directories: Iterable[str]) -> list[str]:
    """Name the NFS mounts below these paths whose locks outlast a host, or stay on it."""
    mounts, warnings = _mounts(table), []
    for point, kind, options in sorted({_mount_of(mounts, it) for it in directories}):
        if not kind.startswith("nfs"):
            continue
        if local := sorted(_LOCAL_LOCKS.intersection(options)):
            warnings.append(
                f"{point} {UNSAFE_LOCKS}: with {local[-1]}, two hosts can open one disk."
                " Mount it with vers=4.1 or later, and without that option"
            )
        elif {"vers=2", "vers=3"}.intersection(options):
            warnings.append(
                f"{point} {UNSAFE_LOCKS}: NFSv3 keeps the locks of a dead host, so its VMs cannot"
                " restart elsewhere. Mount it with vers=4.1 or later"
            )
    return warnings[:_WARNINGS_MAX]


def _mounts(table: str) -> dict[str, _Mount]:
    found = {}
    for _, escaped, kind, options, *_ in (line.split(" ") for line in table.splitlines()):
        point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), escaped).rstrip("/")
        found[point] = _Mount(point, kind, tuple(options.split(",")))
    return found


def _mount_of(mounts: dict[str, _Mount], path: str) -> _Mount:
    while path not in mounts and path:
        path = path.rpartition("/")[0]
    return mounts.get(path, _Mount("", "", ()))
