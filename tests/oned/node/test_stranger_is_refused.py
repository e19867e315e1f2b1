"""A peer with another zone's certificate gets no further than the handshake, either way."""

import gc
import ssl
import weakref

import aiohttp
import pytest
from aiohttp import web

from oned.base.errors import PeerError
from oned.net import pki, tls
from oned.node.transport.sockets import AcceptedSocket
from tests.oned.node.zone_of_nodes import attributes, running_zone, until

pytestmark = pytest.mark.integration


@pytest.mark.parametrize("uuid", ["another zone", "the same uuid"])
async def test_certificate_of_another_authority_opens_nothing(tmp_path, uuid):
    async with running_zone(tmp_path, servers=1) as zone:
        same = zone.authority.zone_uuid if uuid == "the same uuid" else None
        other = pki.create_authority(tmp_path / "other", same)
        pki.issue_server(other, "server-1", hosts=["127.0.0.1"], directory=tmp_path / "stranger")
        before = attributes(await zone.leader())
        context = tls.load_peer(tmp_path / "stranger", "server-1").client
        address = f"https://127.0.0.1:{zone.ports['server-0']}"
        async with aiohttp.ClientSession() as session:
            with pytest.raises(aiohttp.ClientError):
                await session.ws_connect(f"{address}/raft", ssl=context)
            with pytest.raises(aiohttp.ClientError):
                await session.put(f"{address}/snapshot/{'0' * 64}", data=b"x", ssl=context)
        assert attributes(await zone.leader()) == before


async def test_no_certificate_opens_nothing(tmp_path):
    async with running_zone(tmp_path, servers=1) as zone, aiohttp.ClientSession() as session:
        with pytest.raises(aiohttp.ClientError):
            await session.get(
                f"https://127.0.0.1:{zone.ports['server-0']}/snapshot/{'0' * 64}", ssl=False
            )


async def test_nothing_is_sent_to_another_server_of_the_authority(tmp_path):
    """The API's certificate is of the same CA, and names no server."""
    heard = []

    async def listen(request):
        heard.append(await request.read())
        return web.json_response({"offset": 0})

    async with running_zone(tmp_path, servers=1) as zone:
        pki.issue_api(zone.authority, hosts=["127.0.0.1"], directory=tmp_path / "api")
        pki.issue_server(zone.authority, "other", hosts=["127.0.0.1"], directory=tmp_path / "peer")
        (tmp_path / "snapshot").write_bytes(b"all password hashes")
        for certificate in (tmp_path / "api" / "tls.crt", tmp_path / "peer" / "other.crt"):
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(certificate, certificate.with_suffix(".key"))
            runner = web.ServerRunner(web.Server(listen))
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
            host, port = runner.addresses[0]
            with pytest.raises(PeerError, match="the peer"):
                await zone.peers[(await zone.leader()).settings.name].send_snapshot(
                    "server-1", f"{host}:{port}", tmp_path / "snapshot", "0" * 64, {}
                )
            await runner.cleanup()
    assert not heard


async def test_closed_connections_leave_no_memory(tmp_path, monkeypatch):
    """None that only Python's collector would find: it looks once in days."""
    sockets = weakref.WeakSet()
    begin = AcceptedSocket.__init__
    monkeypatch.setattr(
        AcceptedSocket, "__init__", lambda self, *a, **o: sockets.add(self) or begin(self, *a, **o)
    )
    async with running_zone(tmp_path, servers=1) as zone:
        pki.issue_server(zone.authority, "server-1", hosts=[], directory=tmp_path / "peer")
        context = tls.load_peer(tmp_path / "peer", "server-1").client
        gc.disable()
        try:
            async with aiohttp.ClientSession() as session:
                address = f"https://127.0.0.1:{zone.ports['server-0']}/raft"
                for frame in (b"", b"\xff", b"\x00\x81\xa9zone_uuid\xa1\xff"):
                    async with session.ws_connect(address, ssl=context) as socket:
                        await socket.send_bytes(frame)
                        async for _ in socket:
                            pass  # until the server closes it
            await until(lambda: not sockets, 5)
        finally:
            gc.enable()
