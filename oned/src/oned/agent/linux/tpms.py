"""swtpm. Each process inherits a lock, which shows whether it is still alive."""

from __future__ import annotations

import asyncio
import os
import socket as sockets
from contextlib import suppress

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.tpms import Tpms
from oned.agent.linux import apparmor, files, programs
from oned.agent.system import Lock

_CMD_SHUTDOWN = (3).to_bytes(4, "big")
_POLL_SECONDS, _POLLS_MAX = 0.1, 100
_NO_LATE_WRITE = "disable-auto-shutdown"
"""From 0.8, swtpm saves its state when it ends. After a migration that state is outdated."""


class _Tpms:
    async def start(self, socket: str, directory: str, domain: str) -> None:
        real = apparmor.granted_socket(domain) or socket
        options = ["--tpm2", "--daemon", "--terminate", f"--tpmstate=dir={directory},mode=0600"]
        options.append(f"--ctrl=type=unixio,path={real},mode=0600")
        if _NO_LATE_WRITE in await programs.run("swtpm", "socket", "--print-capabilities"):
            options.append(f"--flags={_NO_LATE_WRITE}")
        await files.make_directory(os.path.dirname(socket))
        lock = await _take_over(socket)
        try:
            # On shared storage, a dead host or the source of a migration still has swtpm's own
            # lock. Epochs and the handover ensure that only one guest runs.
            await files.remove(f"{directory}/.lock")
            # Left by an interrupted migration, it would carry old PCRs into the next boot.
            await files.remove(f"{directory}/tpm2-00.volatilestate")
            await files.in_thread(_unlink, socket)
            if real != socket:
                await files.make_directory(os.path.dirname(real))
                await files.in_thread(lambda path: os.symlink(real, path), socket)
            await programs.run("swtpm", "socket", *options, lock=lock, outlives_agent=True)
        except programs.ProgramFailed as error:
            raise Failed(f"The TPM did not start: {error}") from error
        finally:
            lock.release()

    async def stop(self, socket: str) -> None:
        if await files.exists(_lock_path(socket)):
            (await _take_over(socket)).release()
            await files.in_thread(_unlink, socket)
            await files.remove(_lock_path(socket))


def facet() -> Tpms:
    return _Tpms()


def _lock_path(socket: str) -> str:
    return f"{socket}.lock"


def _unlink(socket: str) -> None:
    """Remove a socket, or a link to one with that socket and its directory."""
    if os.path.islink(socket):
        with suppress(FileNotFoundError):
            os.unlink(os.readlink(socket))
        with suppress(OSError):
            os.rmdir(os.path.dirname(os.readlink(socket)))
    with suppress(FileNotFoundError):
        os.unlink(socket)


async def _take_over(socket: str) -> Lock:
    """Shut down the process that has the lock, and return the lock."""
    for _ in range(_POLLS_MAX):
        if lock := await files.try_lock(_lock_path(socket)):
            return lock
        with suppress(OSError):  # It may be starting, or ending.
            await asyncio.to_thread(_shut_down, socket)
        await asyncio.sleep(_POLL_SECONDS)
    raise Unavailable(f"The swtpm process of {socket} does not end")


def _shut_down(socket: str) -> None:
    with sockets.socket(sockets.AF_UNIX) as connection:
        connection.settimeout(_POLL_SECONDS)
        connection.connect(socket)
        connection.sendall(_CMD_SHUTDOWN)
        connection.recv(4)
