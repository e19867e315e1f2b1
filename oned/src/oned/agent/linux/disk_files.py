"""Inspects, copies and resizes disk files with qemu-img."""

from __future__ import annotations

import json
import os
from typing import Any

from oned.agent.errors import Failed
from oned.agent.facets.disk_files import DiskFiles, FileInfo
from oned.agent.linux import files, programs
from oned.agent.protocol.disks import megabytes
from oned.agent.system import Lock


class _DiskFiles:
    async def describe(self, path: str, disk_format: str) -> FileInfo:
        """Return a disk's size, backing file and internal snapshots. A guest may have it open."""
        info = await image_info(path, disk_format)
        snapshots = info.get("snapshots", ())
        internal = {it["name"]: it["date-sec"] for it in snapshots}
        with_memory = tuple(it["name"] for it in snapshots if it["vm-state-size"])
        backing = info.get("full-backing-filename", "")
        return FileInfo(megabytes(info["virtual-size"]), backing, internal, with_memory)

    async def create_like(self, source: str, path: str, disk_format: str, lock: Lock) -> None:
        """Create an empty file with the exact size and the backing file of another one."""
        info = await image_info(source, disk_format)
        options = ["-f", disk_format]
        if backing := info.get("full-backing-filename"):
            options += ["-u", "-F", "qcow2", "-b", backing]
        size = str(info["virtual-size"])
        await programs.run("qemu-img", "create", *options, path, size, lock=lock)

    async def convert(self, source: str, path: str, backing: str, lock: Lock) -> None:
        """Copy the qcow2 file ``source`` to ``path``, without its internal snapshots.

        ``backing`` is the source's backing file, for the copy to share, or "" for a standalone
        copy.
        """
        options = ["-f", "qcow2", "-O", "qcow2"]
        if backing:
            options += ["-B", backing, "-o", "backing_fmt=qcow2"]
        await programs.run("qemu-img", "convert", *options, source, path, lock=lock)

    async def resize(self, path: str, disk_format: str, size_mb: int, lock: Lock) -> None:
        await edit(lock, "resize", "-f", disk_format, path, f"{size_mb}M")

    async def allocate(self, path: str, disk_format: str, lock: Lock, *, is_open: bool) -> None:
        """Preallocate the space for a disk file's full virtual size, without changing its data, or
        raise ``Failed``.

        ``is_open`` means that a guest has the file open, which rules out the fallback of writing
        zeros. The call is safe to cancel.
        """
        size = str((await image_info(path, disk_format))["virtual-size"])
        options = ("--output=json", "-O", disk_format, "--size", size)
        full = json.loads(await programs.run("qemu-img", "measure", *options))["fully-allocated"]
        # Where the file system has no fallocate(2), --posix writes zeros: a race with a guest.
        mode = () if is_open else ("--posix",)
        await programs.run("fallocate", *mode, "--length", str(full), path, lock=lock)
        # Some versions of fallocate(1) do not report the errors of --posix.
        if (await files.in_thread(os.stat, path)).st_size < full:
            raise Failed(f"Cannot allocate {megabytes(full)} MB for {path}")

    async def delete_internal(self, path: str, name: str, lock: Lock) -> None:
        """Delete an internal snapshot of a qcow2 file that no guest has open."""
        file = f"driver=qcow2,file.filename={path.replace(',', ',,')}"
        await edit(lock, "snapshot", "-d", name, "--image-opts", file)


def facet() -> DiskFiles:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _DiskFiles()


async def image_info(path: str, disk_format: str) -> Any:
    """Return the parsed output of ``qemu-img info``. A guest may have the file open."""
    await files.refresh(path)
    options = ("--output=json", "--force-share", "-f", disk_format)
    return json.loads(await programs.run("qemu-img", "info", *options, path))


async def edit(lock: Lock, *arguments: str) -> None:
    """Run a qemu-img command that changes a file in place.

    It is never killed, because that would leak clusters.
    """
    await programs.run("qemu-img", *arguments, lock=lock, outlives_agent=True)
