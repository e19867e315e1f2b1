"""One port serves TLS, and plain HTTP to those who may use it."""

import asyncio
import socket
import ssl
import subprocess
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from oned.agent.trust import client_context
from oned.net import protocols, tls
from oned.net.listener import Listener

OPENSSL = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key \
  -out ca.crt -subj /CN=ca
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -subj /CN=front \
  -addext subjectAltName=IP:127.0.0.1 |
  openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -out tls.crt
"""


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """The certificates of a CA that plain `openssl req` has made."""
    directory = tmp_path_factory.mktemp("openssl")
    subprocess.run(["sh", "-ec", OPENSSL], cwd=directory, check=True, capture_output=True)
    return directory / "tls.crt", directory / "tls.key", directory / "ca.crt"


@asynccontextmanager
async def listening(files, **options):
    async def answer(request):
        listener.set_busy(request.protocol, is_busy=True)
        return web.Response(text=request.scheme)

    runner = web.ServerRunner(server := web.Server(answer))
    await runner.setup()
    context = tls.load_api(*files).server
    limits = {"backlog": 8, "most": 2, "most_by_address": 2}
    listener = Listener(server, "127.0.0.1", 0, context=context, **limits, **options)
    await listener.start()
    try:
        yield listener.port
    finally:
        listener.stop()
        await runner.cleanup()


async def post(port, context=None, body=b""):
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    writer.write(b"POST / HTTP/1.0\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
    answer = await reader.read()
    writer.close()
    return answer


@pytest.fixture
def remote(monkeypatch):
    """Clients count as other machines. Returns a rule that refuses their plain HTTP."""
    monkeypatch.setattr(protocols, "is_remote", lambda _connection: True)
    return lambda _address: protocols.USE_HTTPS


async def test_both_protocols_share_a_port_and_this_machine_is_never_refused(files):
    async with listening(files, refusal=lambda _address: protocols.USE_HTTPS) as port:
        assert (await post(port)).endswith(b"\r\n\r\nhttp")
        assert (await post(port, client_context(files[2]))).endswith(b"\r\n\r\nhttps")


@pytest.mark.parametrize("size", [0, 500_000])
async def test_a_plain_request_to_an_https_port_is_told_that_it_did_not_run(files, size, remote):
    async with listening(files, refusal=remote) as port:
        head, _, body = (await post(port, body=b"x" * size)).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 400 This port serves only HTTPS to other machines: use")
    assert b"X-One-Not-Run" in head
    assert b"Content-Length: %d\r\n" % len(body) in head


@pytest.mark.parametrize(
    ("request_head", "location"),
    [
        (b"GET /console/ HTTP/1.1\r\nHost: [::1]:2633", b"https://[::1]:2633/console/"),
        (b"GET / HTTP/1.1\r\nHost: zone", None),  # https://zone would be another port
        (b"GET / HTTP/1.1\r\nHost: zone:1/x", None),
        (b"GET / HTTP/1.1\r\nHost: zone:1\r\nX-Forwarded-For: 192.0.2.1", None),
        (b"POST / HTTP/1.1\r\nHost: zone:1", None),
    ],
)
async def test_only_a_browser_is_redirected_to_https(files, request_head, location, remote):
    async with listening(files, refusal=remote) as port:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(request_head + b"\r\nAccept: text/html,*/*\r\n\r\n")
        answer = await reader.read()
        writer.close()
    assert answer.startswith(b"HTTP/1.1 307" if location else b"HTTP/1.1 400")
    assert (b"Location: %b\r\n" % location if location else b"onezone connect") in answer


async def test_silent_connections_make_room_for_a_client(files):
    async with listening(files) as port:
        silent = []
        for _ in range(6):
            silent.append(socket.create_connection(("127.0.0.1", port)))
            await asyncio.sleep(0.01)
        assert (await post(port, client_context(files[2]))).endswith(b"https")
        for each in silent:
            each.close()


async def test_forwarding_trusts_a_plain_ca_and_no_client_trusts_an_unknown_one(files):
    assert not client_context().verify_flags & ssl.VERIFY_X509_STRICT
    async with listening(files) as port:
        assert (await post(port, tls.load_api(*files).client)).endswith(b"https")
        with pytest.raises(ssl.SSLCertVerificationError):
            await post(port, client_context())
