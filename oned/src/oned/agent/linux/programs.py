"""Runs other programs, and stops them."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from typing import IO, NamedTuple

from oned.agent.errors import Failed, NotInstalled, Unavailable
from oned.agent.protocol import requirements
from oned.agent.system import Lock

MESSAGE_CHARACTERS = 1000
_PACKAGES = {
    # program: its package in Debian, and in RHEL
    **{program: (it.apt, it.dnf) for it in requirements.PACKAGES for program in it.programs},
    "virsh": ("libvirt-daemon-system", "libvirt"),
    "ovs-vsctl": ("openvswitch-switch", "openvswitch"),
    "ovs-ofctl": ("openvswitch-switch", "openvswitch"),
    "thin_check": ("thin-provisioning-tools", "device-mapper-persistent-data"),
    "lvm": ("lvm2", "lvm2"),
    "dmsetup": ("dmsetup", "device-mapper"),
    "blkdiscard": ("util-linux", "util-linux"),
    "mkswap": ("util-linux", "util-linux"),
    "mke2fs": ("e2fsprogs", "e2fsprogs"),
    "mkfs.xfs": ("xfsprogs", "xfsprogs"),
}


class FileLock(NamedTuple):
    """An flock(2) lock, which lasts until every process has closed its copy of the descriptor."""

    descriptor: int

    def release(self) -> None:
        os.close(self.descriptor)


class ProgramFailed(Failed):
    """A program has exited with a nonzero ``status``, which is negative after a signal."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status


def install_command(debian: str, rhel: str) -> str:
    """Return the apt or dnf command that installs a package, given its Debian and RHEL names."""
    return f"sudo dnf install {rhel}" if shutil.which("dnf") else f"sudo apt install {debian}"


def is_installed(program: str) -> bool:
    return _which(program) is not None


def stamps(*paths: str) -> list[tuple[str, int]]:
    """Return a value that changes when one of the files is installed, replaced or removed."""
    ctimes = []
    for path in paths:
        with suppress(OSError):
            ctimes.append((path, os.stat(path).st_ctime_ns))
    return ctimes


def _which(program: str) -> str | None:
    """Return a program's path from PATH or the sbin directories, or None."""
    return shutil.which(program) or shutil.which(program, path="/usr/sbin:/sbin")


def find(program: str, package: str = "") -> str:
    """Return a program's path, or raise an error that says how to install it."""
    if (path := _which(program)) is None:
        command = install_command(*_PACKAGES.get(program, (package or program,) * 2))
        raise NotInstalled(f"{program} is not installed. Run on the host: {command}")
    return path


async def run(
    program: str,
    *arguments: str,
    text: str = "",
    variables: Mapping[str, str] | None = None,
    directory: str | None = None,
    stdin: int | None = None,
    stdout: int = asyncio.subprocess.PIPE,
    lock: Lock | None = None,
    seconds: float | None = None,
    outlives_agent: bool = False,
) -> str:
    """Run a program, and return its output. Even if cancelled, wait for the program's exit.

    Args:
        program: its name.
        arguments: every user of the host can see these.
        text: its input, which may be secret.
        variables: additions to its environment, which may be secret too.
        directory: its working directory.
        stdin: a descriptor to read instead of ``text``.
        stdout: a descriptor to write to.
        lock: a lock for it to inherit.
        seconds: its timeout.
        outlives_agent: never kill it. By default it is killed on a timeout or cancellation, and
            with the agent, since nobody could cancel it then.

    Raises:
        Failed: it is not installed.
        ProgramFailed: it has exited with a nonzero status.
        Unavailable: it could not be started, or has timed out.
    """
    command = [find(program), *arguments]
    if not outlives_agent:
        command = [find("setpriv"), "--pdeathsig", "KILL", *command]
    try:
        # A file rather than a pipe: the input is complete even if the agent is killed.
        with _anonymous_file() as file:
            file.write(text.encode())
            file.seek(0)
            process = await asyncio.create_subprocess_exec(
                *command,
                stdin=file if stdin is None else stdin,
                stdout=stdout,
                stderr=asyncio.subprocess.PIPE,
                pass_fds=[lock.descriptor] if isinstance(lock, FileLock) else [],
                env={**os.environ, "LC_ALL": "C.UTF-8", "LANGUAGE": "", **(variables or {})},
                cwd=directory,
                umask=0o077,
                start_new_session=True,
            )
    except OSError as error:
        raise Unavailable(f"Cannot start {program}: {error.strerror}") from error
    ending = asyncio.ensure_future(process.communicate())
    try:
        await asyncio.wait([ending], timeout=seconds)
        if not ending.done():
            raise Unavailable(f"{program} did not finish within {seconds} seconds")
    finally:
        if not ending.done() and not outlives_agent:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
        output, errors = await ending
    if status := process.returncode:
        message = " ".join(errors.decode(errors="replace").split())[-MESSAGE_CHARACTERS:]
        raise ProgramFailed(message or f"{program} ended with status {status}", status)
    return (output or b"").decode(errors="replace")


def _anonymous_file() -> IO[bytes]:
    """Open a temporary file without a name, in memory if possible.

    Its content may be secret, and the disk may be full.
    """
    with suppress(AttributeError, OSError):  # Some builds of Python lack the function.
        return os.fdopen(os.memfd_create("input"), "w+b")
    with suppress(OSError):
        return tempfile.TemporaryFile(dir="/dev/shm")
    return tempfile.TemporaryFile()
