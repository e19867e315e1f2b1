"""A frozen or disconnected peer closes no connection: its snapshot stream must time out."""

import asyncio

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from oned.node.transport import snapshot_streams

pytestmark = pytest.mark.usefixtures("virtual_time")

PATH = f"/snapshot/{'0' * 64}"


class Receiver:
    """Reads streams while ``running`` is set."""

    def __init__(self) -> None:
        self.running = asyncio.Event()

    def snapshot_offset(self, _name, _checksum) -> int:
        return 0

    async def snapshot_received(self, _name, _headers, _offset, blocks) -> int:
        await self.running.wait()
        return sum([len(block) async for block in blocks])

    def server(self) -> Server:
        app = web.Application()
        app.add_routes(snapshot_streams.routes(self, lambda _request: "leader"))
        return Server(app)


async def test_the_receiver_aborts_a_stream_whose_sender_is_silent():
    receiver = Receiver()
    receiver.running.set()
    async with receiver.server() as server:
        reader, writer = await asyncio.open_connection(server.host, server.port)
        writer.write(f"PUT {PATH} HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf".encode())
        assert b" 409 " in await reader.readline()
        await reader.readuntil(b"stalled")
        writer.close()


async def test_the_sender_aborts_a_stream_that_the_receiver_does_not_read(tmp_path):
    with (path := tmp_path / "snapshot").open("wb") as file:
        file.truncate(1 << 30)  # more than socket buffers hold
    receiver = Receiver()
    async with receiver.server() as server, aiohttp.ClientSession() as session:
        with pytest.raises(TimeoutError):
            await snapshot_streams.send(
                session, str(server.make_url(PATH)), path, {}, connect_seconds=10
            )
        receiver.running.set()


async def test_the_sender_waits_longer_while_the_receiver_installs(tmp_path):
    (path := tmp_path / "snapshot").write_bytes(b"whole")
    receiver = Receiver()
    asyncio.get_running_loop().call_later(2 * snapshot_streams.STALL_SECONDS, receiver.running.set)
    async with receiver.server() as server, aiohttp.ClientSession() as session:
        url = str(server.make_url(PATH))
        assert await snapshot_streams.send(session, url, path, {}, connect_seconds=10) == 5
