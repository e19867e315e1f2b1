"""The fast path for plain requests answers as aiohttp does, and passes all others on to it."""

import asyncio
import http.client
import io
import socket
import xmlrpc.client
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from oned.api import http_calls, simple_http
from oned.api.server import ApiServer
from oned.api.xmlrpc import PIECE
from oned.config.settings import XmlRpcSettings
from oned.model.calls.registry import Registry
from oned.template import warnings
from tests.oned.api.conftest import ONEADMIN

LINE = "POST /RPC2 HTTP/1.1"
LONG = 200 * PIECE


def request(method="one.system.version", *parameters, headers=(), line=LINE) -> bytes:
    body = xmlrpc.client.dumps((ONEADMIN, *parameters), method).encode()
    lines = [line, "Host: a", f"Content-Length: {len(body)}", *headers, "", ""]
    return "\r\n".join(lines).encode() + body


async def response(reader: asyncio.StreamReader) -> tuple[int, dict[str, str], bytes]:
    """The next response, without the headers that do not matter."""
    first, _, rest = (await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
    headers = dict(http.client.parse_headers(io.BytesIO(rest)))
    if "Content-Length" in headers:
        body = await reader.readexactly(int(headers["Content-Length"]))
    else:
        body = bytearray()
        while size := int(await reader.readline(), 16):
            body += (await reader.readexactly(size + 2))[:-2]
        await reader.readexactly(2)
    kept = {name: value for name, value in headers.items() if name not in ("Date", "Server")}
    return int(first.split()[1]), kept, bytes(body)


@asynccontextmanager
async def connected(api: ApiServer):
    reader, writer = await asyncio.open_connection("127.0.0.1", api.port)
    try:
        async with asyncio.timeout(60):
            yield reader, writer
    finally:
        writer.close()


@pytest.fixture
async def impatient(database, config):
    """A server with short timeouts, a method with a long answer, and one that warns."""
    registry = Registry()
    registry.read("one.system.version", lambda _call: "7", summary="")
    registry.read("one.system.long", lambda _call: "x" * LONG, summary="")
    registry.write("one.system.warn", lambda call: call.warn("Mind the gäp.") or 0, summary="")
    limits = replace(XmlRpcSettings(), keepalive_timeout_seconds=0.5, timeout_seconds=0.5)
    api = ApiServer(database, replace(config, xmlrpc=limits), registry=registry)
    await api.start()
    yield api
    await api.stop()


PLAIN = {
    "bare": request(),
    "python": request(
        headers=["Accept-Encoding: gzip", "Content-Type: text/xml", "User-Agent: Python-xmlrpc/3"]
    ),
    "forwarded": request(headers=["X-One-Hops: 1", "X-One-Term: 1", "X-One-Client: ::1 0f"]),
    "for another term": request(
        "one.group.allocate", "a", headers=["X-One-Hops: 1", "X-One-Term: 9", "Idempotency-Key: k"]
    ),
    "closing": request(headers=["connection: Close"]),
    "failing": request("one.document.info", 99),
    "unknown method": request("one.nothing"),
    "empty": f"{LINE}\r\nHost: [::1]:2633\r\nContent-Length: 0\r\n\r\n".encode(),
}
OTHER = {
    "path": request(line="POST /RPC2?a HTTP/1.1"),
    "verb": request(line="PUT /RPC2 HTTP/1.1"),
    "version": request(line="POST /RPC2 HTTP/1.0"),
    "two lengths": request(headers=["Content-Length: 1"]),
    "two hosts": request(headers=["host: b"]),
    "no host": request().replace(b"Host: a\r\n", b""),
    "chunked too": request(headers=["Transfer-Encoding: chunked"]),
    "signed length": request().replace(b"Length: ", b"Length: +"),
    "blank before colon": request().replace(b"Length:", b"Length :"),
    "folded": request(headers=["User-Agent: a", " b"]),
    "bare line feed": request(headers=["User-Agent: a\nX-One-Hops: 2"]),
    "compressed": request(headers=["Content-Encoding: gzip"]),
    "strange hops": request(headers=["X-One-Hops: 0"]),
    "consistency": request(headers=["X-One-Consistency: stale"]),
    "long head": request(headers=["User-Agent: " + "a" * simple_http.HEAD_MAX]),
    "long body": request("one.document.info", "x" * 70_000),
}


@pytest.mark.parametrize("name", PLAIN | OTHER)
async def test_the_response_is_that_of_aiohttp(server, monkeypatch, name):
    passed_on, pass_on = [], simple_http.SimpleConnection._pass_on
    monkeypatch.setattr(
        simple_http.SimpleConnection, "_pass_on", lambda it: (passed_on.append(it), pass_on(it))
    )
    found = []
    for head_max in (simple_http.HEAD_MAX, 0):
        monkeypatch.setattr(simple_http, "HEAD_MAX", head_max)
        async with connected(server) as (reader, writer):
            writer.write((PLAIN | OTHER)[name])
            found.append(await response(reader))
    assert found[0] == found[1]
    assert len(passed_on) == (1 if name in PLAIN else 2)


@pytest.mark.parametrize("line", [LINE, "POST /RPC2?a HTTP/1.1", "POST /RPC2 HTTP/1.0"])
async def test_warnings_are_headers(impatient, line):
    async with connected(impatient) as (reader, writer):
        writer.write(request("one.system.warn", line=line))
        _, headers, _ = await response(reader)
        assert warnings.from_headers([headers[warnings.HEADER]]) == ["Mind the gäp."]


async def test_pipelined_requests_keep_their_order_when_aiohttp_takes_over(server):
    headers = [(), (), ["X-Other: 1"], ()]
    async with connected(server) as (reader, writer):
        for number, extra in enumerate(headers):
            writer.write(request("one.document.info", 100 + number, headers=extra))
            await asyncio.sleep(0)
        for number in range(len(headers)):
            assert b"[%d]" % (100 + number) in (await response(reader))[2]
        assert not server._simple


@pytest.mark.parametrize(("cut", "pause"), [(10, 0.01), (-10, 0.01), (-10, 0.2)])
async def test_a_request_may_arrive_in_parts(server, cut, pause):
    async with connected(server) as (reader, writer):
        for _ in range(2):
            writer.write(request()[:cut])
            await asyncio.sleep(pause)
            writer.write(request()[cut:])
            assert b"<boolean>1</boolean>" in (await response(reader))[2]


async def test_a_body_that_never_ends_times_out(impatient):
    async with connected(impatient) as (reader, writer):
        writer.write(request()[:-1])
        assert (await response(reader))[0] == 408


@pytest.mark.parametrize("sent", [b"", b"POST /RP", request()], ids=["nothing", "part", "call"])
async def test_an_idle_connection_is_closed(impatient, sent):
    async with connected(impatient) as (reader, writer):
        writer.write(sent)
        assert (b"200 OK" in await reader.read()) == (sent == request())
    assert not impatient._simple


async def test_a_slow_call_does_not_count_as_idle(impatient, monkeypatch):
    answer = impatient._dispatcher.answer

    async def slowly(envelope):
        await asyncio.sleep(1.2)
        return await answer(envelope)

    monkeypatch.setattr(impatient._dispatcher, "answer", slowly)
    async with connected(impatient) as (reader, writer):
        writer.write(request())
        assert (await response(reader))[0] == 200


async def test_a_long_answer_is_streamed_and_the_connection_continues(impatient):
    async with connected(impatient) as (reader, writer):
        writer.write(request("one.system.long") + request())
        _, headers, body = await response(reader)
        assert headers == {"Content-Type": "text/xml", "Transfer-Encoding": "chunked"}
        assert xmlrpc.client.loads(body)[0][0][1] == "x" * LONG
        assert (await response(reader))[0] == 200


async def test_a_client_that_does_not_read_a_long_answer_is_dropped(impatient, monkeypatch):
    monkeypatch.setattr(http_calls, "STALL_SECONDS", 0.2)
    with socket.create_connection(("127.0.0.1", impatient.port)) as client:
        client.sendall(request("one.system.long"))
        async with asyncio.timeout(30):
            while not impatient._calls._in_progress:
                await asyncio.sleep(0.01)
            while impatient._calls._in_progress or impatient._listener._by_protocol:
                await asyncio.sleep(0.01)


async def test_requests_wait_while_their_client_does_not_read(server):
    async with connected(server) as (reader, writer):
        writer.write(request())
        await response(reader)
        (connection,) = server._simple
        connection.pause_writing()
        writer.write(request() * 3)
        await response(reader)
        await asyncio.sleep(0.1)
        assert len(server.calls) == 2
        connection.resume_writing()
        assert [(await response(reader))[0] for _ in range(2)] == [200, 200]


async def test_pipelined_requests_are_read_only_as_fast_as_they_are_served(server):
    async with connected(server) as (reader, writer):
        writer.write(request() * (8 * 2**20 // len(request())))
        for _ in range(100):
            await response(reader)
        (connection,) = server._simple
        buffered = len(connection._unread)
        writer.transport.abort()
    assert buffered < 2**20


async def test_a_failure_within_a_long_answer_only_ends_the_connection(impatient, monkeypatch):
    async def fail(_connection):
        raise RuntimeError("a bug")

    monkeypatch.setattr(simple_http.SimpleConnection, "write_eof", fail)
    async with connected(impatient) as (reader, writer):
        writer.write(request("one.system.long"))
        assert (await reader.read()).count(b"HTTP/1.1") == 1
