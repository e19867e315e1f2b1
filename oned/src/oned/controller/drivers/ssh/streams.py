"""A byte stream over SSH to a program of ``oned.agent.streams`` that runs on a host."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress

import asyncssh

from oned.agent.protocol import wire
from oned.agent.streams import READY
from oned.base.background import Supervisor
from oned.controller.drivers.ssh.connection import AgentEnded, last_line
from oned.transactions.streams import StreamError

WINDOW_BYTES = 512 * 1024
"""Limits the host's output that is buffered for a slow reader."""
_BLOCK_BYTES = 64 * 1024


class ProgramStream:
    """See ``oned.transactions.streams.Stream``."""

    def __init__(self, host: str, process: asyncssh.SSHClientProcess[bytes]) -> None:
        self._lost = f"Lost the connection to {host}"
        self._process = process
        self._stderr = Supervisor().awaited("stream's errors", last_line(process.stderr))

    async def begin(self, request: Mapping[str, object]) -> None:
        """Send the request, and wait until the program is ready.

        Raises ``AgentEnded`` if it exits.
        """
        with suppress(BrokenPipeError):
            self._process.stdin.write(wire.encode(request))
        try:
            await self._process.stdout.readuntil(READY)
        except asyncio.IncompleteReadError:
            raise AgentEnded(await self._reason(), self._process.returncode or 0) from None

    async def read(self) -> bytes:
        """Return the next block of output, or b"" at its end.

        Raise ``StreamError`` after a failure.
        """
        with suppress(OSError, asyncssh.Error):
            if block := await self._process.stdout.read(_BLOCK_BYTES):
                return block
        reason = await self._reason()
        if self._process.returncode != 0:
            raise StreamError(reason)
        return b""

    async def write(self, data: bytes) -> None:
        """Write to the program's input, waiting while the buffer is full, or raise
        ``StreamError``.
        """
        try:
            self._process.stdin.write(data)
            await self._process.stdin.drain()
        except OSError, asyncssh.Error:
            raise StreamError(await self._reason()) from None

    def write_eof(self) -> None:
        with suppress(OSError, asyncssh.Error):  # ``read`` reports the cause
            self._process.stdin.write_eof()

    async def _reason(self) -> str:
        """Wait for the program's end, and return its error message."""
        await self._process.wait_closed()
        await asyncio.wait([self._stderr])
        return self._stderr.result() or self._lost
