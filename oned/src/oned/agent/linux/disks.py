"""Copies, creates and grows disks. qemu-img is always told the format, and never probes it."""

from __future__ import annotations

import asyncio
import json
import os
import re
import sys
from collections.abc import Sequence
from typing import Any, BinaryIO

from oned.agent.errors import Failed, NotInstalled
from oned.agent.formats import image_headers
from oned.agent.linux import files, programs, remote
from oned.agent.protocol import Location, Reading
from oned.agent.protocol.disks import megabytes
from oned.agent.system import ImageInfo, Lock

_CHECK_LIMITS = (f"--data={1 << 30}", "--cpu=300", "--core=0")
"""Bytes and seconds for checking a user's qcow2 file."""
_ONLY_LEAKS = 3
"""The status of ``qemu-img check`` for an image that wastes space but is intact."""
_MKFS = {
    **{name: ("mke2fs", "-qF", "-t", name) for name in ("ext2", "ext3", "ext4")},
    "xfs": ("mkfs.xfs", "-q"),
    "swap": ("mkswap", "-L", "swap"),
}
_FILE_ERROR = re.compile(r"(?<! -): (Cannot (open|stat|write)|Wrote only)")
_DOWNLOAD = (
    "import sys; sys.path[:] = sys.argv[1:]; from oned.agent.transfers.download import main; main()"
)


async def copy(source: Location, target: Location, lock: Lock) -> None:
    """Copy a file with its holes. At most one of the two is on another host."""
    if not (await remote.is_remote(source["host"]) or await remote.is_remote(target["host"])):
        await files.refresh(source["path"])
        options = ("--reflink=auto", "--sparse=always", "--no-preserve=mode", "-T", "--")
        await programs.run("cp", *options, source["path"], target["path"], lock=lock)
        return
    # tar sends the data of a sparse file, and only a map of its holes.
    directory, name = os.path.split(source["path"])
    pack = ("tar", "-cShf", "-", "-b", "256", "--mode=600", "-C", directory, "--", name)
    directory, name = os.path.split(target["path"])
    name = re.sub(r"[\\&]", r"\\\g<0>", name)
    unpack = ("tar", "-xmf", "-", "-b", "256", f"--transform=s/.*/{name}/", "-C", directory)
    await pipe(source["host"], pack, target["host"], unpack, lock)


async def pipe(
    source: str, pack: Sequence[str], target: str, unpack: Sequence[str], lock: Lock
) -> None:
    """Pipe the output of the command ``pack`` on host ``source`` to ``unpack`` on ``target``.

    Either host may be this one.
    """

    async def run(host: str, command: Sequence[str], end: BinaryIO, stream: str) -> None:
        """Run ``command`` on ``host``, and then close ``end``, its end of the pipe.

        ``stream`` is "stdin" or "stdout", and says which of the two is connected to ``end``.
        """
        options: dict[str, Any] = {stream: end.fileno()}
        with end:
            if await remote.is_remote(host):
                await remote.run(host, *command, **options)
            else:
                await programs.run(*command, lock=lock, **options)

    step = -1 if await remote.is_remote(target) else 1  # The far end explains an error best.
    reader, writer = os.pipe()
    with open(reader, "rb") as reading, open(writer, "wb") as writing:  # noqa: ASYNC230
        ends = [run(source, pack, writing, "stdout"), run(target, unpack, reading, "stdin")]
        outcomes = await asyncio.gather(*ends[::step], return_exceptions=True)
    if errors := [outcome for outcome in outcomes if outcome is not None]:
        # When one end fails, so does the other. Report the cause.
        causes = (
            error
            for error in errors
            if isinstance(error, NotInstalled) or _FILE_ERROR.search(str(error))
        )
        raise next(causes, errors[0])


async def create(path: str, disk_format: str, size_mb: int, filesystem: str, lock: Lock) -> None:
    """Create an empty disk, formatted with ``filesystem`` unless that is ""."""
    _check_format(disk_format)
    if not filesystem:
        await _qemu_img(lock, "create", "-f", disk_format, path, f"{size_mb}M")
        return
    if filesystem not in _MKFS:
        raise Failed(f"FS is {filesystem!r}, but must be one of: {', '.join(_MKFS)}")
    raw = path if disk_format == "raw" else f"{path}.raw"
    await _qemu_img(lock, "create", "-f", "raw", raw, f"{size_mb}M")
    await programs.run(*_MKFS[filesystem], raw, lock=lock)
    if raw != path:
        await _qemu_img(lock, "convert", "-f", "raw", "-O", disk_format, raw, path)
        await files.remove(raw)


async def grow(path: str, disk_format: str, size_mb: int, lock: Lock) -> None:
    """Grow a disk to ``size_mb`` if it is smaller."""
    _check_format(disk_format)
    if await files.in_thread(virtual_mb, path, disk_format) < size_mb:
        await _qemu_img(lock, "resize", "-f", disk_format, path, f"{size_mb}M")


async def examine(
    source: str, safe_addresses: Sequence[str] = (), reading: Reading | None = None
) -> ImageInfo:
    """Return the format and size that the file or URL ``source`` would have once imported as a disk
    image.

    ``safe_addresses`` lists the otherwise restricted addresses that a URL may reach. ``reading``
    has options such as checksums and the member of an archive.
    """
    return await _download(source=source, safe_addresses=safe_addresses, reading=reading or {})


async def fetch(
    source: str,
    target: str,
    limit_mb: int,
    safe_addresses: Sequence[str] = (),
    reading: Reading | None = None,
) -> ImageInfo:
    """Copy the file or URL ``source`` to ``target``, unpack and convert it, and return its format
    and size.

    ``safe_addresses`` lists the otherwise restricted addresses that a URL may reach. ``reading``
    has options such as checksums and the member of an archive. Raises ``Failed`` if the image is
    clearly above ``limit_mb``, or is a damaged qcow2 file. A qcow2 file that names other files is
    not checked: the caller must refuse it.
    """
    info = await _download(
        source=source,
        safe_addresses=safe_addresses,
        reading=reading or {},
        target=target,
        limit_mb=limit_mb,
    )
    # qemu-img would open the external files. The caller refuses such an image.
    if info.format == "qcow2" and not info.external:
        await _check_qcow2(target)
    return info


async def _download(**request: object) -> ImageInfo:
    """Run ``oned.agent.transfers.download`` in a subprocess; return the image's format and size."""
    command = (sys.executable, "-IS", "-c", _DOWNLOAD, *sys.path)
    return ImageInfo(*json.loads(await programs.run(*command, text=json.dumps(request))))


async def _check_qcow2(path: str) -> None:
    """Run ``qemu-img check`` with resource limits, and raise ``Failed`` if the file is damaged."""
    check = (programs.find("prlimit"), *_CHECK_LIMITS, programs.find("qemu-img"), "check")
    try:
        # It prints a line for each bad cluster, which could fill the agent's memory.
        await programs.run("sh", "-c", 'exec "$@" 2>/dev/null', "sh", *check, "-f", "qcow2", path)
    except programs.ProgramFailed as error:
        if error.status != _ONLY_LEAKS:
            raise Failed(
                "The qcow2 image is cut off or damaged. Download or copy it again, or see what is"
                " wrong with: qemu-img check FILE"
            ) from error


def virtual_mb(path: str, disk_format: str) -> int:
    """Return a disk's virtual size in MB.

    For a format other than raw, raises ``Failed`` if the file's header has a different format, or
    names a backing or data file.
    """
    if disk_format == "raw":
        return megabytes(os.path.getsize(path))
    with open(path, "rb") as file:
        info = image_headers.identify(file.read(image_headers.HEADER_BYTES))
    if info is None or info.format != disk_format or info.external:
        raise Failed(f"The image is registered as {disk_format}, but its file is something else")
    return info.size_mb


def _check_format(disk_format: str) -> None:
    """Raise ``Failed`` unless the disk format is supported."""
    if disk_format not in image_headers.SUPPORTED:
        raise Failed(
            f"FORMAT is {disk_format!r}, but must be {' or '.join(image_headers.SUPPORTED)}"
        )


async def _qemu_img(lock: Lock, *arguments: str) -> None:
    await programs.run("qemu-img", *arguments, lock=lock)
