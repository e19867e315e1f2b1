"""Overlays, links, QEMU's image locks and the mount table."""

from __future__ import annotations

import fcntl
import os
import struct

from oned.agent.facets.volumes import Volumes
from oned.agent.formats import mount_table
from oned.agent.linux import disks, files, programs
from oned.agent.system import Lock

_FLOCK = struct.Struct("hhqqi4x")
_WRITER_BYTE = 101
"""QEMU locks one byte for each permission that it holds. This one stands for writing."""


class _Volumes:
    async def create_overlay(self, path: str, base: str, size_mb: int, lock: Lock) -> None:
        """Create a qcow2 file of at least this size on a qcow2 backing file. May be cancelled."""
        # This also rejects a base that names further files. With -u, qemu-img does not open it.
        size_mb = max(size_mb, await files.in_thread(disks.virtual_mb, base, "qcow2"))
        options = ("-f", "qcow2", "-u", "-F", "qcow2", "-b", base)
        await programs.run("qemu-img", "create", *options, path, f"{size_mb}M", lock=lock)

    async def link(self, path: str, target: str) -> None:
        """Create a symbolic link at ``path``."""
        await files.in_thread(lambda name: os.symlink(target, name), path)

    async def is_link(self, path: str) -> bool:
        return await files.in_thread(os.path.islink, path)

    async def is_in_use(self, path: str) -> bool:
        """Whether QEMU on any host has locked this file. False for a link or a missing file."""
        return await files.in_thread(_is_locked, path)

    async def has_writer(self, path: str) -> bool:
        """Return True if QEMU on any host has locked this file for writing.

        Readers of a CD-ROM or a backing file do not count.
        """
        return await files.in_thread(_is_locked, path, _WRITER_BYTE, 1)

    async def is_mounted(self, directory: str) -> bool:
        """Whether a datastore is on a network file system, or on a mount of its own."""
        return await files.in_thread(_is_mounted, directory)


def facet() -> Volumes:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Volumes()


def _is_locked(path: str, start: int = 0, length: int = 0) -> bool:
    """Return True if another process has an fcntl lock in a byte range, by default anywhere.

    For a link, or a missing or unreadable file, return False. No lock is taken, since that could
    make a guest's start fail.
    """
    if os.path.islink(path) or not os.path.isfile(path) or not os.access(path, os.R_OK):
        return False
    wanted = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, start, length, 0)
    with open(path, "rb") as file:
        conflict = fcntl.fcntl(file, fcntl.F_GETLK, wanted)
    return bool(_FLOCK.unpack(conflict)[0] != fcntl.F_UNLCK)


def _is_mounted(directory: str) -> bool:
    """Return True if a directory is on a network file system, or on a mount of its own."""
    if os.path.islink(directory) and not os.path.exists(directory):
        return False
    paths = map(os.path.realpath, (directory, os.path.dirname(directory)))
    return has_mount(read_mount_table(), *paths)


def read_mount_table() -> str:
    with open("/proc/self/mounts", errors="surrogateescape") as file:
        return file.read()


def has_mount(table: str, directory: str, datastores: str) -> bool:
    """Return True if ``directory`` is on a network file system, or on a mount of its own.

    A mount of its own is neither the root file system nor the one that holds the parent directory
    ``datastores``. ``table`` is the text of /proc/self/mounts. Both paths must have their links
    resolved.
    """
    mounts = mount_table.parse(table)
    own, parent = (mount_table.mount_of(mounts, path) for path in (directory, datastores))
    return own.is_network or own.point not in ("", parent.point)
