"""A zone whose servers reach each other only through proxies on loopback, which delay all data."""

from __future__ import annotations

import asyncio
import contextlib
import io
import random
import socket
import threading
from dataclasses import dataclass

from benchmarks.systems.oned import Oned
from lab.processes import BenchmarkError
from oned.cli.server import local_commands
from oned.cli.server.local_server import ADDRESS, LocalServer, ServerFailed

CHUNK_BYTES = 1 << 16
CHUNKS_MAX = 1024
"""Chunks on their way in one direction of a connection. Further ones wait at the sender."""


class DelayingProxy:
    """Forwards connections to a port. It keeps the order of the data, as TCP does.

    Args:
        target: the port.
        delay: mean seconds in each direction.
        jitter: each chunk takes up to so many seconds more or less.
    """

    def __init__(self, target: int, delay: float, jitter: float) -> None:
        self._target, self._delay, self._jitter = target, delay, jitter
        self._socket = socket.create_server((ADDRESS, 0))
        self.port: int = self._socket.getsockname()[1]
        self._loop = asyncio.new_event_loop()
        self._closing = asyncio.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._closing.set)
        self._thread.join()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        with contextlib.closing(await asyncio.start_server(self._accept, sock=self._socket)):
            await self._closing.wait()

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            far_reader, far_writer = await asyncio.open_connection(ADDRESS, self._target)
            with contextlib.closing(far_writer):
                await asyncio.gather(
                    self._forward(reader, far_writer), self._forward(far_reader, writer)
                )

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(CHUNKS_MAX)
        receiving = asyncio.create_task(self._receive(reader, chunks))
        try:
            while True:
                due, data = await chunks.get()
                await asyncio.sleep(due - self._loop.time())
                if not data:
                    return
                writer.write(data)
                await writer.drain()
        finally:
            receiving.cancel()
            writer.close()

    async def _receive(
        self, reader: asyncio.StreamReader, chunks: asyncio.Queue[tuple[float, bytes]]
    ) -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(CHUNK_BYTES):
                seconds = self._delay + random.uniform(-self._jitter, self._jitter)
                await chunks.put((self._loop.time() + seconds, data))
        await chunks.put((0.0, b""))


@dataclass(frozen=True, slots=True)
class _ProxiedServer(LocalServer):
    proxy_port: int

    @property
    def peer_endpoint(self) -> str:
        return f"{ADDRESS}:{self.proxy_port}"


class DistantOned(Oned):
    """A zone with a ``DelayingProxy`` before each peer port. Clients are not delayed."""

    def __init__(self, delay: float, jitter: float) -> None:
        super().__init__()
        self._delay, self._jitter = delay, jitter
        self._proxies: dict[str, DelayingProxy] = {}

    def up(self, servers: int) -> None:
        with (
            contextlib.redirect_stdout(io.StringIO()),
            local_commands.opened(self.directory) as zone,
        ):
            zone.prepare(servers, base_port=None, election_timeout_ms=None)
            for name, server in zone.servers.items():
                if name not in self._proxies:
                    port = server.config.peer.port
                    self._proxies[name] = DelayingProxy(port, self._delay, self._jitter)
                port = self._proxies[name].port
                zone.servers[name] = _ProxiedServer(name, server.directory, server.config, port)
            try:
                local_commands.start_all(zone)
            except ServerFailed as error:
                raise BenchmarkError(str(error)) from error

    def stop(self) -> None:
        try:
            super().stop()
        finally:
            while self._proxies:
                self._proxies.popitem()[1].close()
