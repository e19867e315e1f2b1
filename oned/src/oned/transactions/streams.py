"""Byte streams between any server and the programs of ``oned.agent.streams`` on a host."""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from oned.base.errors import OnedError
from oned.model.tables.orders import Target


class StreamError(OnedError):
    """The host cannot be reached, or its program failed."""


class Stream(Protocol):
    """A program's input and output, with bounded buffers. Methods raise ``StreamError``."""

    async def read(self) -> bytes:
        """Return the next block, or ``b""`` once the program has ended without an error."""
        ...

    async def write(self, data: bytes) -> None:
        """Send ``data`` to the program's input, and wait while the buffer is full."""
        ...

    def write_eof(self) -> None: ...


class Streams(Protocol):
    def open(
        self, target: Target, program: str, request: Mapping[str, object]
    ) -> AbstractAsyncContextManager[Stream]:
        """Return a context manager that starts ``program`` on the host ``target``, and gives its
        stream.

        Entering it waits until the program has accepted ``request``.

        Raises:
            StreamError: the host is unreachable or simulated, or the program has failed.
        """
        ...


class NoStreams:
    """Implements ``Streams`` for a server without drivers, by refusing."""

    def open(
        self, target: Target, program: str, request: Mapping[str, object]
    ) -> AbstractAsyncContextManager[Stream]:
        """Raise ``StreamError``, because this server has no driver."""
        del program, request
        raise StreamError(f"this server has no driver {target.driver}")
