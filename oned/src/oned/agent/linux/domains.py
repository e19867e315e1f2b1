"""Lists and measures libvirt's domains, also while some of them wait for a file server.

Two things must not happen then, because each stops libvirt for all guests:

- QEMU does not answer a question about its disks, and one of libvirt's 20 threads waits for it.
- libvirt opens files with their domain locked, and each list of all domains waits for that lock.

Killing virsh does not free such a thread. So while a mount hangs, the list comes from QEMU's
processes, and libvirt is asked only about domains that have no files there.
"""

from __future__ import annotations

import asyncio
import os
import re
from contextlib import suppress
from glob import glob
from typing import NamedTuple

from oned.agent import timeout_factors
from oned.agent.errors import Failed, Stalled, Unavailable
from oned.agent.execution.mounts import Mounts
from oned.agent.formats import mount_table
from oned.agent.linux import files, libvirt, volumes
from oned.agent.protocol.path_rules import is_within

LIST_SECONDS = 5.0
"""A list of domains that takes longer is blocked. This is half of TIMEOUTS/LIBVIRT."""


class _Process(NamedTuple):
    pid: str
    uuid: str


class Domains:
    def __init__(self, mounts: Mounts) -> None:
        self._mounts = mounts
        self._blocked: set[asyncio.Future[dict[str, str]]] = set()
        """Lists that are left running. Their end shows that libvirt has released its lock."""
        self._halted: dict[str, str] = {}

    async def active(self) -> dict[str, str]:
        """Return the UUIDs of the active domains, by name."""
        if not (await self._hanging() or self._blocked):
            listing = asyncio.ensure_future(libvirt.domains(is_patient=True))
            listing.add_done_callback(self._forget)
            await asyncio.wait([listing], timeout=LIST_SECONDS * timeout_factors.FACTORS["libvirt"])
            if listing.done():
                return listing.result()
            self._blocked.add(listing)
        await libvirt.query("uri")  # Raises unless libvirt answers a call that needs no domain.
        return {name: process.uuid for name, process in (await _processes()).items()}

    async def halted(self, uuid: str = "") -> dict[str, str]:
        """Return the states of the paused, sleeping and crashed domains, by name.

        While a mount hangs or libvirt is blocked, not all domains are queried. If ``uuid`` is
        given, only that domain is; otherwise only those with no files on the suspect mounts. The
        others keep their last known state.
        """
        text, left_out = await self._statistics(("--state", "--list-active"), uuid)
        kept = {name: state for name, state in self._halted.items() if name in left_out}
        self._halted = kept | libvirt.parse_halted(text)
        return dict(self._halted)

    async def statistics(self, *options: str) -> str:
        """Return the output of ``virsh domstats`` for the domains that can be asked."""
        return (await self._statistics(options, ""))[0]

    async def _statistics(self, options: tuple[str, ...], wanted: str) -> tuple[str, set[str]]:
        """Run ``virsh domstats`` with ``options``.

        Return its output, and the names of the domains left out.

        Domains are left out only while a mount hangs or libvirt is blocked. If ``wanted`` is a
        UUID, all other domains are left out then; if it is "", those with files on the suspect
        mounts are.
        """
        command = ("domstats", "--nowait", *options)
        if not ((hanging := await self._hanging()) or self._blocked):
            return await libvirt.query(*command), set()
        running = await _processes()
        if wanted:
            left_out = {name for name, process in running.items() if process.uuid != wanted.lower()}
        else:
            # A file server that has restarted answers, but opens no file in its grace period.
            suspects = _network_mounts() if self._blocked else hanging
            left_out = await asyncio.to_thread(_users_of, running, suspects)
        uuids = [process.uuid for name, process in running.items() if name not in left_out]
        return await libvirt.query(*command, *uuids) if uuids else "", left_out

    async def _hanging(self) -> list[str]:
        """Return the mount points of the network file systems that do not answer in time."""

        async def hangs(point: str) -> bool:
            """Return True if the file system mounted at ``point`` does not answer in time."""
            try:
                await self._mounts.read(files.space, point)
            except (Failed, Stalled) as error:
                return isinstance(error, Stalled)
            return False

        points = _network_mounts()
        answers = await asyncio.gather(*map(hangs, points))
        return [point for point, is_hanging in zip(points, answers) if is_hanging]

    def _forget(self, listing: asyncio.Future[dict[str, str]]) -> None:
        """Unregister a finished listing, and retrieve its exception so asyncio logs nothing."""
        self._blocked.discard(listing)
        if not listing.cancelled():
            listing.exception()  # Its caller may have given up.


def _network_mounts() -> list[str]:
    """Return the mount points of the host's network file systems."""
    mounts = mount_table.parse(volumes.read_mount_table()).values()
    return [it.point or "/" for it in mounts if it.is_network]


async def _processes() -> dict[str, _Process]:
    """Return the PID and UUID of each domain's QEMU by domain name, without asking libvirt."""
    return await files.in_thread(_read_processes, libvirt.STATUS_FILES)


def _read_processes(status_files: str) -> dict[str, _Process]:
    """Return each domain's QEMU process by name, from the PID files in ``status_files``.

    A process that is exiting has no arguments, and is left out. Raises ``Unavailable`` if /proc
    hides other users' processes.
    """
    if not os.path.exists("/proc/1"):
        raise Unavailable(
            "A mount hangs or libvirt is blocked, and /proc hides the processes of guests."
            " To find the mount, run on the host: findmnt"
        )
    processes = {}
    for name in (file[:-4] for file in os.listdir(status_files) if file.endswith(".pid")):
        with suppress(FileNotFoundError, ProcessLookupError):
            pid = _text(f"{status_files}/{name}.pid").strip()
            arguments = _text(f"/proc/{pid}/cmdline") if pid.isdecimal() else ""
            uuid = re.search(r"\0-uuid\0([-0-9a-f]+)\0", arguments)
            if uuid and f"\0-name\0guest={name.replace(',', ',,')}," in arguments:
                processes[name] = _Process(pid, uuid[1])
    return processes


def _users_of(running: dict[str, _Process], points: list[str]) -> set[str]:
    """Return the names of the ``running`` domains that have a file open under one of the mount
    ``points``.

    A domain whose open files cannot be listed is included too.
    """
    users = set()
    for name, process in running.items():
        paths = []
        for link in glob(f"/proc/{process.pid}/fd/*"):
            with suppress(OSError):  # Reading such a link does not touch its target.
                paths.append(os.readlink(link))
        if not paths or any(is_within(it, points) for it in paths):
            users.add(name)
    return users


def _text(path: str) -> str:
    """Return a file's text, with invalid bytes replaced."""
    with open(path, errors="replace") as file:
        return file.read()
