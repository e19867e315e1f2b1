"""Runs commands on another host, by SSH from this host."""

from __future__ import annotations

import asyncio
import shlex
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.linux import programs

_SSH_ITSELF_FAILED = 255
OPTIONS = (
    "-T",
    "-oBatchMode=yes",
    "-oConnectTimeout=10",
    "-oServerAliveInterval=5",
    "-oServerAliveCountMax=3",
    # A shared connection would break for all copies when one of them is cancelled.
    "-oControlPath=none",
)


async def is_remote(host: str) -> bool:
    """Return True if ``host`` is another machine. An empty name means this host."""
    if host in ("", socket.gethostname()):
        return False
    return not await asyncio.to_thread(_has_own_address, host)


async def run(host: str, *command: str, **options: Any) -> str:
    """Run a command on another host, with the options of ``programs.run``; return its output.

    Raises ``Failed`` if the command fails or the login is refused, and ``Unavailable`` if the host
    is unreachable.
    """
    try:
        return await programs.run("ssh", *OPTIONS, "--", host, shlex.join(command), **options)
    except programs.ProgramFailed as error:
        if error.status == _SSH_ITSELF_FAILED:
            raise _explain(host, str(error).rstrip(".")) from error
        raise Failed(f"On {host}: {error}") from error


async def run_anywhere(host: str, *command: str) -> str:
    """Run a command locally if ``host`` is this one, otherwise by SSH, and return its output."""
    return await (run(host, *command) if await is_remote(host) else programs.run(*command))


@asynccontextmanager
async def session(host: str, *command: str) -> AsyncIterator[asyncio.subprocess.Process]:
    """Start a command by SSH, yield the process with pipes for stdin and stdout, then kill it."""
    try:
        process = await asyncio.create_subprocess_exec(
            *(programs.find("ssh"), *OPTIONS, "--", host, shlex.join(command)),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
    except OSError as error:
        raise Unavailable(f"Cannot start ssh: {error.strerror}") from error
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def _has_own_address(host: str) -> bool:
    """Return True if the name resolves to one of this host's addresses."""
    with suppress(OSError, UnicodeError):
        for family, kind, _, _, address in socket.getaddrinfo(host, 22, type=socket.SOCK_DGRAM):
            # This sends nothing. The route to one of our addresses starts at that address.
            with suppress(OSError), socket.socket(family, kind) as probe:
                probe.connect(address)
                if probe.getsockname()[0] in (address[0], "127.0.0.1"):
                    return True
    return False


def _explain(host: str, message: str) -> AgentError:
    """Convert ssh's error to an exception with the fix: ``Unavailable`` if a retry may help."""
    here = socket.gethostname()
    problem = f"{here} cannot log in to {host}"
    fix = f"Run as oneadmin on {here}:"
    if "Host key verification failed" in message:
        return Failed(
            f"{problem}: its host key is unknown or has changed. {fix}"
            f" ssh-keygen -R {host}; ssh {host} true"
        )
    if "Permission denied" in message:
        return Failed(f"{problem}: no key was accepted. {fix} ssh-copy-id {host}")
    if "Could not resolve" in message and "Temporary" not in message:
        return Failed(f"{problem}: the name is unknown. Add it to DNS or to /etc/hosts on {here}")
    return Unavailable(f"{problem}: {message}. {fix} ssh -v {host} true")
