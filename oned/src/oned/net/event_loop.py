"""The server's event loop: uvloop, with a guard against closing a descriptor twice."""

import asyncio
import socket
from collections.abc import Coroutine
from typing import Any

import uvloop


class _Loop(uvloop.Loop):
    async def create_connection(
        self, *arguments: Any, sock: socket.socket | None = None, **options: Any
    ) -> tuple[Any, Any]:
        """Connect, and make the transport the only owner of ``sock``'s descriptor.

        If the first write fails, as when a dying peer resets the connection, uvloop 0.23 closes
        the descriptor without telling ``sock``. Garbage collection would later close whichever
        connection or file has that number by then.
        """
        options["sock"] = sock
        try:
            return await super().create_connection(*arguments, **options)
        finally:
            if sock is not None:
                sock.detach()


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on a new loop, like ``asyncio.run``."""
    with asyncio.Runner(loop_factory=_Loop) as runner:
        return runner.run(main)
