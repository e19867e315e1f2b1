"""Strict-Transport-Security is on every response over HTTPS, and on none over HTTP."""

import asyncio
import ssl
import xmlrpc.client
from dataclasses import replace

import pytest

from oned.api.server import ApiServer
from oned.config.settings import ApiTlsSettings
from oned.net import pki
from oned.net.api_certificates import ApiCertificates


def call(method, *parameters, header=""):
    body = xmlrpc.client.dumps(("oneadmin:opennebula", *parameters), method)
    return f"POST /RPC2 HTTP/1.1\r\nHost: a\r\n{header}Content-Length: {len(body)}\r\n\r\n{body}"


REQUESTS = (
    (call("one.system.version"), b" 200 "),
    (call("one.document.allocate", f"NAME=a B={'x' * 500_000}", 1), b" 200 "),
    (call("one.documentpool.info", -2, -1, -1, 1), b"chunked"),
    (call("one.documentpool.info", -2, -1, -1, 1, header="X-Unusual: 1\r\n"), b"chunked"),
    ("GET /backup HTTP/1.1\r\nHost: a\r\n\r\n", b" 401 "),
    ("GET /missing HTTP/1.1\r\nHost: a\r\n\r\n", b" 404 "),
    ("GET / HTTP/1.1\r\nno header\r\n\r\n", b" 400 "),
    ("GET / HTTP/1.1\r\nHost: a\r\n" + f"A: {'x' * 7000}\r\n" * 5 + "\r\n", b" 431 "),
)


@pytest.mark.parametrize(
    ("seconds", "is_tls", "count"), [(9, True, 1), (9, False, 0), (0, True, 0)]
)
async def test_every_kind_of_response(database, config, tmp_path, *, seconds, is_tls, count):
    pki.issue_api(pki.create_authority(tmp_path / "ca"), hosts=["127.0.0.1"], directory=tmp_path)
    files = [tmp_path / name for name in ("tls.crt", "tls.key", "ca.crt")]
    config = replace(config, api_tls=ApiTlsSettings(*files, allows_http=True, hsts_seconds=seconds))
    server = ApiServer(database, config, certificates=ApiCertificates(config))
    context = ssl.create_default_context(cafile=files[2]) if is_tls else None
    await server.start()
    try:
        for request, expected in REQUESTS:
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
            writer.write(request.encode())
            head = await reader.readuntil(b"\r\n\r\n")
            writer.transport.abort()
            assert expected in head
            assert head.count(b"\r\nStrict-Transport-Security: max-age=%d\r\n" % seconds) == count
    finally:
        await server.stop()
