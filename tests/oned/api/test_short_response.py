"""Answers are framed correctly, and a connection closes when its client asks for that."""

import asyncio
import http.client
import io
import xmlrpc.client

import pytest

from oned.api.server import ApiServer

BODY = xmlrpc.client.dumps(("oneadmin:opennebula",), "one.system.version")


@pytest.mark.parametrize("last", ["HTTP/1.1\r\nConnection: close", "HTTP/1.0"])
async def test_pipelined_calls_are_answered_until_one_closes(database, config, last):
    api = ApiServer(database, config)
    await api.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", api.port)
    try:
        for version in ("HTTP/1.1", last):
            head = f"POST /RPC2 {version}\r\nHost: a\r\nContent-Length: {len(BODY)}\r\n\r\n"
            writer.write((head + BODY).encode())
        stream = io.BytesIO(await asyncio.wait_for(reader.read(), 10))
    finally:
        writer.close()
        await api.stop()
    for closing in (None, "close" if "close" in last else None):
        assert stream.readline().endswith(b" 200 OK\r\n")
        headers = http.client.parse_headers(stream)
        assert (headers["Content-Type"], headers["Connection"]) == ("text/xml", closing)
        ((answer,), _) = xmlrpc.client.loads(stream.read(int(headers["Content-Length"])))
        assert answer[0] is True
    assert not stream.read()
