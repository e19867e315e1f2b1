"""What every HTTP port does alike: 100-continue, clients that half-close, and long headers."""

import asyncio
import xmlrpc.client
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import pytest

from lab.processes import free_ports
from oned.net.http import HEAD_MAX
from tests.oned.api.conftest import ONEADMIN  # type: ignore[import-not-found]

BODY = xmlrpc.client.dumps((ONEADMIN, 0, "A=1", 1), "one.user.update").encode()
UNUSUAL = "X-Other: needs aiohttp\r\n"


@pytest.fixture
def config(config):
    gate = replace(config.onegate, endpoint="http://127.0.0.1:5030", port=free_ports(1)[0])
    return replace(config, onegate=gate)


def head(more="", path="/RPC2", version="1.1"):
    lines = f"POST {path} HTTP/{version}\r\nHost: a\r\nContent-Length: {len(BODY)}\r\n{more}\r\n"
    return lines.encode()


@asynccontextmanager
async def connect(port):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        async with asyncio.timeout(10):  # less than the keep-alive timeout
            yield reader, writer
    finally:
        writer.transport.abort()


@pytest.mark.parametrize(("path", "status"), [("/RPC2", 200), ("/vm", 4)])
async def test_a_client_that_expects_100_continue_gets_it(server, config, path, status):
    async with connect(config.onegate.port if path == "/vm" else server.port) as (reader, writer):
        writer.write(head("Expect: 100-Continue\r\n", path))
        assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
        writer.write(BODY)
        assert (await reader.readline()).startswith(b"HTTP/1.1 %d" % status)


async def test_http_1_0_knows_no_100_continue(server):
    async with connect(server.port) as (reader, writer):
        writer.write(head("Expect: 100-continue\r\n", version="1.0") + BODY)
        assert await reader.readline() == b"HTTP/1.0 200 OK\r\n"


@pytest.mark.parametrize(
    "requests", [[""], [UNUSUAL], ["", ""], ["", UNUSUAL, ""], [UNUSUAL] * 40], ids=len
)
async def test_a_client_that_half_closes_gets_every_answer(server, database, requests):
    barrier = database._replicate

    async def slowly(*arguments):
        await asyncio.sleep(0.005)
        await barrier(*arguments)

    database._replicate = slowly
    async with connect(server.port) as (reader, writer):
        writer.write(b"".join(head(more) + BODY for more in requests))
        writer.write_eof()
        assert (await reader.read()).count(b"<boolean>1") == len(requests)


@pytest.mark.parametrize("more", ["", UNUSUAL])
async def test_half_a_request_is_not_waited_for(server, more):
    async with connect(server.port) as (reader, writer):
        writer.write(head(more) + BODY[:-1])
        writer.write_eof()
        assert await reader.read() == b""


@pytest.mark.parametrize("end", [b"", b"\r\n"], ids=["unfinished", "finished"])
async def test_headers_are_limited_in_total(server, end):
    def lines(size):
        return "".join(f"X-{number}: {'a' * 1000}\r\n" for number in range(size // 1000))

    async with connect(server.port) as (reader, writer):
        for _ in range(3):
            writer.write(head(lines(HEAD_MAX - 2000)) + BODY)
            await reader.readuntil(b"</methodResponse>")
        writer.write(head(lines(HEAD_MAX + 2000))[:-2] + end)
        with suppress(ConnectionResetError):
            assert b"HTTP/1.1 431 " in await reader.read()
