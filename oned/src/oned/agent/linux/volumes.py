"""Overlays, links, QEMU's image locks and the mount table."""

from __future__ import annotations

import fcntl
import os
import re
import struct

from oned.agent.facets.volumes import Volumes
from oned.agent.linux import disks, files, programs
from oned.agent.system import Lock

_FLOCK = struct.Struct("hhqqi4x")
_NETWORK_FILE_SYSTEM = re.compile(
    r"nfs4?|ceph|cifs|smb3|gfs2|ocfs2|lustre|gpfs|beegfs|virtiofs|9p"
    r"|fuse\.(glusterfs|ceph-fuse|mfs|lizardfs|juicefs|quobyte)"
)


class _Volumes:
    async def create_overlay(self, path: str, base: str, size_mb: int, lock: Lock) -> None:
        # This also rejects a base that names further files. With -u, qemu-img does not open it.
        size_mb = max(size_mb, await files.in_thread(disks.virtual_mb, base, "qcow2"))
        options = ("-f", "qcow2", "-u", "-F", "qcow2", "-b", base)
        await programs.run("qemu-img", "create", *options, path, f"{size_mb}M", lock=lock)

    async def link(self, path: str, target: str) -> None:
        await files.in_thread(lambda name: os.symlink(target, name), path)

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
    with open("/proc/self/mounts", errors="surrogateescape") as file:
        table = file.read()
    return has_mount(table, *map(os.path.realpath, (directory, os.path.dirname(directory))))


def has_mount(table: str, directory: str, datastores: str) -> bool:
    """Whether a mount table puts a real path on other storage than the host's own."""
    kinds = {
        re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), point).rstrip("/"): kind
        for _, point, kind, *_ in (line.split(" ") for line in table.splitlines())
    }

    def mount_of(path: str) -> str:
        return max((it for it in kinds if f"{path}/".startswith(f"{it}/")), key=len, default="")

    own = mount_of(directory)
    is_network = _NETWORK_FILE_SYSTEM.fullmatch(kinds.get(own, ""))
    return bool(is_network) or own not in ("", mount_of(datastores))
