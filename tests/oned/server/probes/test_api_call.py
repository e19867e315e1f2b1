"""A call through an address tells the API from a closed port and from another program."""

import asyncio
from dataclasses import replace

import pytest

from oned.api.server import ApiServer
from oned.config import Config
from oned.config.settings import ApiTlsSettings
from oned.fitness.floating_ip import Attempt
from oned.net import pki
from oned.net.api_certificates import ApiCertificates
from oned.server.probes.api_call import ApiCaller, Target, call_at, connect
from tests.oned.api.conftest import config, database, one, server, sources

__all__ = ["config", "database", "one", "server", "sources"]  # fixtures

HERE = "127.0.0.1"
CLOSED = 1


async def test_the_api_answers_without_a_login(server):
    expected = Attempt(server.port, has_connected=True)
    assert await call_at(HERE, Target(server.port, is_tls=False)) == expected
    assert await connect(HERE, server.port) == expected


async def test_the_api_answers_over_https_whatever_name_its_certificate_has(
    database, config, tmp_path
):
    pki.issue_api(pki.create_authority(tmp_path / "ca"), hosts=["one.example"], directory=tmp_path)
    files = [tmp_path / name for name in ("tls.crt", "tls.key", "ca.crt")]
    config = replace(config, api_tls=ApiTlsSettings(*files))
    secure = ApiServer(database, config, certificates=ApiCertificates(config))
    await secure.start()
    try:
        caller = ApiCaller(replace(config, port=secure.port), lambda: None, lambda: 0)
        assert await caller.call(HERE) == Attempt(secure.port, has_connected=True)
    finally:
        await secure.stop()


async def test_a_closed_port_is_named_unless_the_zones_endpoint_answers(server, one, database):
    caller = ApiCaller(replace(Config(), port=CLOSED), lambda: database.reader, lambda: 0)
    await one("zone.update", 0, 'ENDPOINT="http://cloud.example:2/RPC2"', 1)
    assert await caller.call(HERE) == Attempt(CLOSED, "connection refused")
    await one("zone.update", 0, f'ENDPOINT="http://cloud.example:{server.port}/RPC2"', 1)
    assert await caller.call(HERE) == Attempt(server.port, has_connected=True)


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (b"HTTP/1.1 502 Bad Gateway\r\n\r\n", "another program answers"),
        (b"HTTP/1.1 503 Service Unavailable\r\nX-One-Not-Run: 1\r\n\r\n", ""),
        (b"", None),
    ],
)
async def test_another_program_is_a_fault_and_overload_is_none(answer, error):
    async def serve(reader, writer):
        await reader.readuntil(b"</methodCall>")
        writer.write(answer)
        writer.close()

    async with await asyncio.start_server(serve, HERE, 0) as other:
        attempt = await call_at(HERE, Target(other.sockets[0].getsockname()[1], is_tls=False))
    assert (attempt and attempt.error) == error


@pytest.mark.parametrize(
    ("listened", "served"),
    [("0.0.0.0", "4"), ("::", "46"), ("192.0.2.1", ""), ("192.0.2.100", "4"), ("localhost", "")],
)
def test_the_listen_address_says_which_floating_ips_a_server_would_serve(listened, served):
    caller = ApiCaller(Config(listen_address=listened), lambda: None, lambda: 0)
    floating = {"4": "192.0.2.100", "6": "2001:db8::100"}
    assert "".join(family for family, ip in floating.items() if caller.listens(ip)) == served
