"""Runs swtpm, the TPM emulator. A process is identified by the path of its control socket.

Each inherits a file lock, which shows whether it is still alive.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import socket as sockets
from contextlib import suppress
from functools import cache

from oned.agent.errors import Failed, NotInstalled, Unavailable
from oned.agent.facets.tpms import Tpms
from oned.agent.findings import setup
from oned.agent.linux import apparmor, files, libvirt, programs
from oned.agent.protocol import tpm_setup
from oned.agent.protocol.devices import TPM_STATE
from oned.agent.system import Lock

_CMD_INIT = (2).to_bytes(4, "big") + bytes(4)
_SUCCESS = bytes(4)
_TRIAL_SECONDS = 30
_CMD_SHUTDOWN = (3).to_bytes(4, "big")
_POLL_SECONDS = 0.1
_POLLS_MAX = 100
_NO_LATE_WRITE = "disable-auto-shutdown"
"""From 0.8, swtpm saves its state when it ends. After a migration that state is outdated."""
_TOOLS = ("swtpm_setup", "swtpm_ioctl")
"""libvirt refuses a TPM without these programs, even one that it does not start."""
_NO_TPMS = "It gets no VMs with a TPM"


class _Tpms:
    def __init__(self) -> None:
        self._worked_with: object = None
        self._fault = ""

    async def start(self, socket: str, directory: str, domain: str) -> None:
        """Start an emulator for a domain, with its state in ``directory``.

        Any earlier emulator on this socket is stopped, and its volatile state deleted.
        """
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
        """Stop the emulator, if there is one, and delete its socket and lock file."""
        if await files.exists(_lock_path(socket)):
            (await _take_over(socket)).release()
            await files.in_thread(_unlink, socket)
            await files.remove(_lock_path(socket))

    async def fault(self, datastores: str) -> str:
        """Return why the installed emulator does not work; "" if it works, or swtpm or virsh is
        missing.

        This starts a trial emulator with its state below ``datastores``, unless one has worked
        since the installation last changed. If no trial is possible, as when libvirt does not
        answer, the last verdict is returned, or "" if there is none.
        """
        if not (programs.is_installed("swtpm") and programs.is_installed("virsh")):
            return ""
        try:
            for tool in _TOOLS:
                programs.find(tool, "swtpm-tools")
        except NotInstalled as error:
            return f"{_NO_TPMS}: {error}"
        parent = await files.in_thread(files.nearest_existing, datastores)
        involved = [programs.find("swtpm"), programs.find("virsh")]
        involved += [tpm_setup.PROFILE, tpm_setup.LOCAL_RULES]
        if (installation := (parent, programs.stamps(*involved))) == self._worked_with:
            return ""
        # Without libvirt or a writable directory, the last verdict stays. The report names those.
        with suppress(Failed, Unavailable):
            version = setup.libvirt_version(await libvirt.query("version", "--daemon"))
            self._fault = tpm_setup.too_old(version) or await self._try_in(parent)
            self._worked_with = None if self._fault else installation
        return self._fault and f"{_NO_TPMS}: {self._fault}"

    async def _try_in(self, parent: str) -> str:
        """Try an emulator in a temporary directory in ``parent``; return why it fails, or "".

        The names are random, because other agents, or hosts that share the directory, may try
        concurrently.
        """
        name = f"trial-{secrets.token_hex(4)}"
        socket = f"{tpm_setup.SOCKETS}/{name}"
        directory = f"{parent}/.tpm-{name}"
        await files.make_directory(tpm_setup.SOCKETS)
        await files.make_directory(directory)
        try:
            reason = await self._failure(socket, directory, f"one-{name}")
        finally:
            await self.stop(socket)
            await files.remove(directory)
        if not reason:
            return ""
        if await files.exists(tpm_setup.PROFILE):
            return f"swtpm {reason}, and has an AppArmor profile. {tpm_setup.ALLOW}"
        return f"swtpm {reason}. To look for a denial, run on the host: sudo journalctl -g swtpm"

    async def _failure(self, socket: str, directory: str, domain: str) -> str:
        """Start and initialize a trial emulator. Return a phrase for what went wrong, or "".

        The caller stops it. The phrase leaves out the random paths, because each new text is a
        write to the Raft log.
        """
        try:
            await self.start(socket, directory, domain)
        except Failed:
            return "does not start"
        if lock := await files.try_lock(_lock_path(socket)):
            lock.release()
            with suppress(OSError):  # Without the lock, ``stop`` takes it for ended.
                await asyncio.to_thread(_command, socket, _CMD_SHUTDOWN, _TRIAL_SECONDS)
            return "does not keep its lock"
        with suppress(OSError):
            answer = await asyncio.to_thread(_command, socket, _CMD_INIT, _TRIAL_SECONDS)
            if answer == _SUCCESS and await files.exists(f"{directory}/{TPM_STATE}"):
                return ""
        return "cannot write its state"


@cache
def facet() -> Tpms:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Tpms()


def _lock_path(socket: str) -> str:
    return f"{socket}.lock"


def _unlink(socket: str) -> None:
    """Delete the path ``socket``, if it exists.

    If it is a symbolic link, also delete the socket that it points to, and that socket's directory
    if it is then empty.
    """
    if os.path.islink(socket):
        with suppress(FileNotFoundError):
            os.unlink(os.readlink(socket))
        with suppress(OSError):
            os.rmdir(os.path.dirname(os.readlink(socket)))
    with suppress(FileNotFoundError):
        os.unlink(socket)


async def _take_over(socket: str) -> Lock:
    """Shut down any emulator on this socket, and take and return its lock.

    Raises ``Unavailable`` if the emulator does not end.
    """
    for _ in range(_POLLS_MAX):
        if lock := await files.try_lock(_lock_path(socket)):
            return lock
        with suppress(OSError):  # It may be starting, or ending.
            await asyncio.to_thread(_command, socket, _CMD_SHUTDOWN, _POLL_SECONDS)
        await asyncio.sleep(_POLL_SECONDS)
    raise Unavailable(f"The swtpm process of {socket} does not end")


def _command(socket: str, command: bytes, seconds: float) -> bytes:
    """Send a command to swtpm's control socket, and return the four bytes of its status."""
    with sockets.socket(sockets.AF_UNIX) as connection:
        connection.settimeout(seconds)
        connection.connect(socket)
        connection.sendall(command)
        return connection.recv(4)
