"""Who may use plain HTTP, and how a server verifies the one to which it forwards a call."""

import asyncio
import ssl
import xmlrpc.client
from contextlib import asynccontextmanager
from dataclasses import replace

import aiohttp
import pytest
from structlog.testing import capture_logs

from oned.api import transport_rules
from oned.api.server import ApiServer
from oned.base.constants import LEVEL
from oned.cli.client import ClientError, UntrustedError, client_from_environment
from oned.cli.programs.oneuser.second_factor import log_in_with_code
from oned.config import parse_config
from oned.console.routes import Console
from oned.model.calls.failures import Failure, FailureKind
from oned.net import pki, protocols, tls
from oned.net.api_certificates import ApiCertificates, member_context
from oned.raft.types import Configuration, Member, ServerId
from oned.server import original_probe
from oned.transactions.feed import Feed

SESSION = "oneadmin:opennebula"
CALL = xmlrpc.client.dumps((SESSION,), "one.system.version").encode()
HERE = "127.0.0.1"
ANY = "0.0.0.0"  # reaches loopback too, but a client cannot tell from its name
OWN = 'API_TLS = [ CERTIFICATE = "{0}/own/tls.crt", KEY = "{0}/own/tls.key", CA = "{0}/own/ca.crt"'


class Site:
    """Real API ports of one zone, whose members are ``a`` and ``b``."""

    def __init__(self, home, database):
        self.home, self.database = home, database
        self.authority = pki.create_authority(home / "ca")
        for name in "ab":
            pki.issue_server(self.authority, name, hosts=[HERE, ANY], directory=home / "peers")
        foreign = pki.create_authority(home / "foreign")
        pki.issue_api(foreign, hosts=[HERE], directory=home / "own")
        self.register(f"http://{HERE}:1/RPC2")
        self.set_level(9)

    def register(self, endpoint):
        self.database.members = Configuration((Member(ServerId(0), "a", endpoint, f"{HERE}:2"),))

    def set_level(self, level):
        self.database.connection.execute(
            "REPLACE INTO system_attributes VALUES (?, ?)", (LEVEL, str(level))
        )
        self.database.versions["system_attributes"] += 1

    @asynccontextmanager
    async def serving(self, name="a", settings=""):
        """A server with the peer certificate of ``name``, or with none."""
        config = parse_config(settings.format(self.home), path=self.home / "oned.conf")
        config = replace(
            config, port=0, listen_address=HERE, onegate=replace(config.onegate, port=0)
        )
        peer = name and tls.Certificates(
            "peer", (), lambda: tls.load_peer(self.home / "peers", name)
        )
        certificates = ApiCertificates(config, peer, self.authority.zone_uuid)
        server = ApiServer(
            self.database, config, certificates=certificates, keys=[self.home / "one_key"]
        )
        await server.start()
        try:
            yield server
        finally:
            await server.stop()


@pytest.fixture
def site(tmp_path, database):
    return Site(tmp_path, database)


@pytest.fixture
def remote(monkeypatch):
    """Every client counts as another machine."""
    monkeypatch.setattr(protocols, "is_remote", lambda _connection: True)


def url(server, scheme="http", host=HERE):
    return f"{scheme}://{host}:{server.port}/RPC2"


async def post(http, server, **headers):
    async with http.post(url(server), data=CALL, headers=headers) as response:
        await response.read()
        return response.status, response.reason


@pytest.mark.parametrize(
    ("level", "settings", "status"),
    [
        (9, "", 400),
        (9, f"{OWN}, ALLOW_HTTP = YES ]", 400),
        (9, "TLS_PROXIES = 192.0.2.0/24", 400),
        (9, 'TLS_PROXIES = "::1, 127.0.0.0/8"', 200),
        (8, "", 200),
        (8, f"{OWN}, ALLOW_HTTP = YES ]", 200),
        (8, f"{OWN} ]", 400),
    ],
)
async def test_plain_http_from_another_machine(site, remote, level, settings, status):
    site.set_level(level)
    async with site.serving("a", settings) as server, aiohttp.ClientSession() as http:
        assert (await post(http, server))[0] == status


@pytest.mark.parametrize("headers", [{}, {"Unusual": "1"}], ids=["simple", "aiohttp"])
async def test_the_level_ends_plain_http_on_open_connections_too(site, remote, headers):
    site.set_level(8)
    async with site.serving() as server, aiohttp.ClientSession() as http:
        assert await post(http, server, **headers) == (200, "OK")
        site.set_level(9)
        assert await post(http, server, **headers) == (400, protocols.USE_HTTPS.reason)


async def test_a_login_with_a_code_moves_to_https_too(site, remote):
    (site.home / "one_key").write_text("k" * 32)
    async with site.serving() as server:
        Console(server, Feed(lambda _tables: None), dict)
        variables = {"ONE_CERT_DIR": str(site.home / "peers")}
        client = client_from_environment(variables, url(server, host=ANY), SESSION)
        with pytest.raises(ClientError, match="oneadmin has no second factor"):
            await asyncio.to_thread(log_in_with_code, client, "123456")


async def test_a_server_without_a_zone_refuses_plain_http(site, remote):
    site.set_level(1)
    site.database.members = Configuration()
    joining = site.serving("a", "FEDERATION = [ SERVER_ID = AUTO ]")
    async with joining as server, aiohttp.ClientSession() as http:
        assert (await post(http, server))[0] == 400
    async with site.serving() as solo, aiohttp.ClientSession() as http:
        assert (await post(http, solo))[0] == 200


async def test_refused_clients_are_logged_at_a_bounded_rate(site):
    async with site.serving() as server:
        with capture_logs() as lines:
            for number in [1, 1, *range(200)]:
                assert server.transport.refusal(f"192.0.2.{number}") is protocols.USE_HTTPS
    addresses = [line["address"] for line in lines]
    assert len(addresses) == len(set(addresses)) == transport_rules.LOGGED_MAX


async def test_a_solo_server_says_how_to_get_a_certificate_and_then_takes_it(site, remote):
    async with site.serving(None) as server, aiohttp.ClientSession() as http:
        assert await post(http, server) == (403, protocols.NO_CERTIFICATE.reason)
        client = client_from_environment({}, url(server, host=ANY), SESSION)
        with pytest.raises(ClientError, match="oned setup"):
            await asyncio.to_thread(client.call, "one.system.version")
        pki.issue_api(site.authority, hosts=[ANY], directory=site.home / "tls")
        server.certificates.own.look()
        client = client_from_environment(
            {"ONE_CERT_DIR": str(site.home / "peers")}, client.endpoint, SESSION
        )
        assert await asyncio.to_thread(client.call, "one.system.version")


async def test_a_command_sends_no_login_where_plain_http_is_refused(site, remote, monkeypatch):
    heads = []
    respond = protocols._response
    monkeypatch.setattr(protocols, "_response", lambda *it: heads.append(it[0]) or respond(*it))
    async with site.serving() as server:
        client = client_from_environment({}, url(server, host=ANY), SESSION)
        with pytest.raises(UntrustedError, match=f"onezone connect {ANY}:{server.port}"):
            await asyncio.to_thread(client.call, "one.system.version")
    assert [head.split()[:2] for head in heads] == [[b"GET", b"/ca.crt"]]
    assert b"Authorization" not in heads[0]


async def test_a_copy_finds_an_original_that_has_since_ended_plain_http(site, remote):
    async def history(_request):
        return aiohttp.web.json_response({"history": "h", "has_leader": True})

    async with site.serving() as server, site.serving(None) as uncertified:
        server.add_route(original_probe.PATH, history)
        assert (await original_probe.ask(url(server)))["history"] == "h"
        assert await original_probe.ask(url(uncertified)) == {"history": None, "has_leader": True}


async def forward(follower, endpoint):
    return await follower.internals.forwarder.forward(endpoint, CALL, hops=0, writes=True)


@pytest.mark.parametrize("level", [8, 9])
async def test_a_call_is_forwarded_over_tls_whatever_the_api_certificate_is(site, remote, level):
    site.set_level(level)
    site.database.lagging = lambda _level: ()
    async with site.serving("a", f"{OWN} ]") as leader, site.serving("b") as follower:
        site.register(url(leader))
        assert b"<boolean>1" in await forward(follower, url(leader))
        context = member_context(site.home / "peers/ca.crt")
        client = replace(
            client_from_environment({}, url(leader, "https"), SESSION), context=context
        )
        assert await asyncio.to_thread(client.call, "one.system.version")


async def test_a_server_of_the_previous_release_is_called_as_it_is_registered(site, remote):
    site.set_level(8)
    site.database.lagging = lambda _level: ("a",)
    async with site.serving(None) as leader, site.serving("b") as follower:
        site.register(url(leader))
        assert b"<boolean>1" in await forward(follower, url(leader))


@pytest.mark.parametrize(
    ("name", "settings", "reason"),
    [("b", "", "where a was expected"), (None, f"{OWN} ]", "refused")],
)
async def test_no_call_goes_to_another_than_the_member(site, name, settings, reason):
    async with site.serving(name, settings) as other, site.serving("b", f"{OWN} ]") as follower:
        site.register(url(other))
        with pytest.raises(Failure, match=reason) as failure:
            await forward(follower, url(other))
    assert failure.value.kind is FailureKind.TRANSIENT


async def test_a_proxy_that_ends_tls_is_verified_as_a_client_would(site):
    async with site.serving(None, f"{OWN} ]") as proxy:
        site.register(endpoint := url(proxy, "https"))
        async with site.serving("b", f"{OWN} ]") as follower:
            for _ in range(2):
                assert b"<boolean>1" in await forward(follower, endpoint)
        async with site.serving("b") as follower:
            with pytest.raises(Failure, match="certificate is refused"):
                await forward(follower, endpoint)


@pytest.mark.parametrize(
    ("endpoint", "settings", "is_proxy"),
    [
        ("https://front:2633/RPC2", "", False),
        ("http://front:8080/RPC2", "", False),
        ("https://front/RPC2", "", True),
        ("https://proxy:2633/RPC2", "", True),
        ("https://front:2633/RPC2", "LISTEN_ADDRESS = 127.0.0.1", True),
    ],
)
def test_only_an_unusual_https_endpoint_may_be_a_proxy(endpoint, settings, is_proxy):
    member = Member(ServerId(0), "a", endpoint, "front:2635")
    assert transport_rules.may_be_proxy(member, parse_config(settings)) is is_proxy


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_a_client_needs_no_certificate_and_gets_no_ticket(site, version):
    context = ssl.create_default_context(cafile=site.home / "peers/ca.crt")
    context.maximum_version = version
    async with site.serving() as server:
        reader, writer = await asyncio.open_connection(HERE, server.port, ssl=context)
        writer.write(b"GET /ca.crt HTTP/1.0\r\n\r\n")
        assert site.authority.certificate_pem in await reader.read()
        assert not writer.get_extra_info("ssl_object").session.has_ticket
        writer.close()
