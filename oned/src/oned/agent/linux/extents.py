"""Finds and copies the changed parts of a disk that no guest writes to, with QEMU's tools."""

from __future__ import annotations

import asyncio
import json
import os
import tempfile
from collections.abc import Sequence

from oned.agent.errors import Failed
from oned.agent.linux import programs
from oned.agent.protocol.disks import MB
from oned.agent.system import Lock

Extent = tuple[int, int]
"""Offset and length, in bytes."""

_READ_BYTES = 16 * MB
_POLL_SECONDS = 0.05


async def dirty(path: str, bitmap: str, lock: Lock) -> list[Extent]:
    """Return the extents that a dirty bitmap of a qcow2 file marks as changed.

    This starts a temporary qemu-nbd, because only an NBD server can read the bitmap.
    """
    with tempfile.TemporaryDirectory() as directory:
        socket = f"{directory}/socket"
        pid_file = f"{directory}/pid"
        options = ("--read-only", "--format=qcow2", f"--bitmap={bitmap}", f"--socket={socket}")
        server = asyncio.ensure_future(
            programs.run("qemu-nbd", *options, f"--pid-file={pid_file}", path, lock=lock)
        )
        try:
            while not os.path.exists(pid_file):  # noqa: ASYNC240
                if (await asyncio.wait([server], timeout=_POLL_SECONDS))[0]:
                    await server
                    raise Failed("qemu-nbd has ended without serving the disk")
            source = f"driver=nbd,server.type=unix,server.path={socket}"
            source += f",x-dirty-bitmap=qemu:dirty-bitmap:{bitmap}"
            output = await programs.run("qemu-img", "map", "--output=json", "--image-opts", source)
        finally:
            server.cancel()
            await asyncio.gather(server, return_exceptions=True)
    # In this mode, the dirty parts appear as holes.
    return [
        (extent["start"], extent["length"]) for extent in json.loads(output) if not extent["data"]
    ]


async def copy(
    source: str, source_format: str, wanted: Sequence[Extent], path: str, lock: Lock
) -> None:
    """Create a qcow2 file at ``path`` that has only the ``wanted`` extents of ``source``.

    It is filled by copy-on-read, and has no backing file afterwards.
    """
    await programs.run(
        "qemu-img", "create", "-f", "qcow2", "-F", source_format, "-b", source, path, lock=lock
    )
    commands = [
        f"read -q {at} {min(_READ_BYTES, start + length - at)}\n"
        for start, length in wanted
        for at in range(start, start + length, _READ_BYTES)
    ]
    options = ("--copy-on-read", "--cache=writeback", "--format=qcow2")
    await programs.run("qemu-io", *options, path, text="".join((*commands, "flush\n")), lock=lock)
    await programs.run("qemu-img", "rebase", "-u", "-f", "qcow2", "-b", "", path, lock=lock)
