"""Each feature that calls another server works in a zone of 0.5 and this release."""

import asyncio
import itertools
import json
import xmlrpc.client
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

import aiohttp
import pytest
import yaml

from lab import history, slapd
from lab.processes import free_ports
from oned.api.logins.ldap.client import ldap3
from oned.model.pools.encryption import AttributeCipher
from tests.oned.console import openid
from tests.oned.console.browser import Browser
from tests.oned.node.zone_of_nodes import until_async
from tests.oned.processes.mixed_zone import PRESENT, MixedZone

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not slapd.PROGRAM, reason="needs slapd"),
]

PASSWORD = "pä:ss of the directory"
LEVEL_OF_0_5 = 6


@pytest.fixture
def ldap_file(tmp_path):
    """The settings for an OpenLDAP server with the users ldap-0 to ldap-19."""
    with slapd.running(tmp_path / "slapd") as directory:
        server = ldap3.Server("127.0.0.1", directory.port, get_info=ldap3.NONE)
        with ldap3.Connection(server, slapd.ADMIN, slapd.PASSWORD, raise_exceptions=True) as link:
            link.add(slapd.BASE, "domain")
            for number in range(20):
                person = {"sn": "user", "userPassword": PASSWORD}
                link.add(f"cn=ldap-{number},{slapd.BASE}", "person", person)
        main = {":host": "127.0.0.1", ":port": directory.port, ":base": slapd.BASE}
        settings = {"main": main | {":mapping_default": 1}, ":order": ["main"]}
        (path := tmp_path / "ldap_auth.conf").write_text(yaml.safe_dump(settings))
        yield path


@pytest.fixture
async def provider():
    provider = openid.Provider()
    await provider.start()
    yield provider
    await provider.stop()


@pytest.fixture
def zone(tmp_path):
    yield (zone := MixedZone(tmp_path / "zone"))
    zone.down()


class Features:
    """Uses the five features, each time as a new user, so that a follower must call the leader."""

    def __init__(self, zone, provider):
        self.zone = zone
        self.provider = provider
        self.gate_ports = dict(zip(zone.order(0), free_ports(3), strict=True))
        self.numbers = itertools.count()

    def configure(self, ldap_file):
        self.zone.call("one.group.update", 1, "OIDC_GROUP=dev", 1)
        (secret := ldap_file.with_name("client-secret")).write_text(openid.SECRET)
        for name, port in self.gate_ports.items():
            with (self.zone.directory / name / "oned.conf").open("a") as file:
                file.write(
                    f'\nDEFAULT_AUTH = "ldap"\nLDAP_AUTH_CONF = "{ldap_file}"\n'
                    f'OIDC = [ ISSUER = "{self.provider.issuer}",'
                    f' CLIENT_SECRET_FILE = "{secret}" ]\n'
                    f'ONEGATE_ENDPOINT = "http://127.0.0.1:{port}"\nONEGATE_PORT = {port}\n'
                )

    async def check_all_servers(self, *, leader):
        zone = self.zone
        if zone.leader()["name"] != leader:
            await asyncio.to_thread(zone.promote, leader)
        async with aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar()) as http:
            for server in zone.listed():
                number = next(self.numbers)
                browser = Browser(http, urlsplit(server["endpoint"]).port)
                self._check_ldap(server, f"ldap-{number}")
                await self._check_sign_on(browser, f"oidc-{number}")
                await self._check_onegate(http, self.gate_ports[server["name"]])
                await self._check_console(browser, leader)
                await self._check_audit(f"oidc-{number}")
        assert zone.leader()["name"] == leader

    def _check_ldap(self, server, user):
        with xmlrpc.client.ServerProxy(server["endpoint"]) as client:
            assert not client.one.user.info(f"{user}:wrong", -1)[0]
            assert f"<NAME>{user}</NAME>" in client.one.user.info(f"{user}:{PASSWORD}", -1)[1]

    async def _check_sign_on(self, browser, user):
        self.provider.claims = {"sub": user, "preferred_username": user}
        assert await openid.finish(browser, await openid.begin(browser, self.provider)) == user
        assert await browser.is_in()
        self.provider.claims = {"sub": "another", "preferred_username": "serveradmin"}
        refusal = await openid.finish(browser, await openid.begin(browser, self.provider))
        assert (refusal[:3], "belongs to another account" in refusal) == ("401", True)

    async def check_suspension(self, follower):
        """A new follower keeps a suspension that its old leader cannot store, until it leads.

        The level is held, so the user is only disabled.
        """
        zone = self.zone
        user = "oidc-0"
        self.provider.claims = {"sub": user, "preferred_username": user, "groups": []}
        async with aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar()) as http:
            browser = Browser(http, urlsplit(zone.named(follower)["endpoint"]).port)
            refusal = await openid.finish(browser, await openid.begin(browser, self.provider))
            assert "None of your groups" in refusal
            await asyncio.to_thread(zone.promote, follower)
            await asyncio.to_thread(
                zone.until, lambda: "<ENABLED>0<" in zone.call("one.userpool.info"), "disabled"
            )
            pool = ET.fromstring(zone.call("one.userpool.info"))
            assert pool.find(".//AUTH_SUSPENDED") is None
            zone.call("one.user.enable", int(pool.findtext(f"USER[NAME='{user}']/ID")), True)
            await self._check_sign_on(browser, user)

    async def _check_onegate(self, http, port):
        call = self.zone.call
        vm = call("one.vm.allocate", "CPU=1 MEMORY=64 CONTEXT=[TOKEN=YES]", True)
        created = ET.fromstring(call("one.vm.info", vm)).findtext("STIME")
        key = ET.fromstring(call("one.user.info", 0)).findtext("TEMPLATE/TOKEN_PASSWORD")
        token = AttributeCipher(key).seal(f"{vm}:{created}")
        headers = {"X-ONEGATE-VMID": str(vm), "X-ONEGATE-TOKEN": token}
        value = "x" * 50_000  # more than the window of the peer connection
        for data, status in ((f"NOTE={value}", 200), ("SCHED_REQUIREMENTS=1", 403)):
            async with http.put(f"http://127.0.0.1:{port}/vm", data=data, headers=headers) as reply:
                assert reply.status == status, await reply.text()
        assert ET.fromstring(call("one.vm.info", vm)).findtext("USER_TEMPLATE/NOTE") == value

    async def _check_console(self, browser, leader):
        """A server's term is shown only if that server has sent its report."""
        assert (await browser.log_in(*self.zone.session.split(":", 1))).ok
        term = self.zone.status(self.zone.named(leader))["term"]

        async def shows_all_terms():
            servers = (await browser.view(view="zone"))["data"]["servers"]
            return [server.get("term") for server in servers] == [term] * 3

        await until_async(shows_all_terms)

    async def _check_audit(self, user):
        """A login changes nothing, so the server that answers it sends its record to the leader."""

        def count_logins():
            records = []
            after = "0"
            while after:
                after, *lines = self.zone.call("one.zone.audit", after).split("\n")
                records += map(json.loads, lines)
            return sum((record["call"], record["user"]) == ("login", user) for record in records)

        await asyncio.to_thread(self.zone.until, count_logins, "the login is recorded")
        assert count_logins() == 1


async def test_an_upgrade_with_a_rollback(zone, source_of, ldap_file, provider):
    former = source_of(history.RELEASES["0.5"])
    zone.start_missing(former)
    zone.call("one.zone.holdlevel", 0, True)
    first, second, third = zone.order(2)
    features = Features(zone, provider)
    features.configure(ldap_file)

    async def restart(name, source):
        """Wait in a thread, because the servers probe the provider, which runs on this loop."""
        await asyncio.to_thread(zone.replace, name, source)

    for name, source in ((first, PRESENT), (second, PRESENT), (third, former)):
        await restart(name, source)
    await features.check_all_servers(leader=first)  # a new leader, and a follower of each release

    await restart(third, PRESENT)
    await features.check_all_servers(leader=second)
    assert zone.call("one.zone.level") == LEVEL_OF_0_5

    for name in (second, third):
        await restart(name, former)
    await features.check_all_servers(leader=second)  # an old leader, and a follower of each release
    await features.check_suspension(first)

    logs = "".join(path.read_text() for path in zone.directory.glob("*/*.log"))
    assert "console login" in logs
    for text in ("a frame of an unknown kind", "failed unexpectedly", "of the directory"):
        assert text not in logs
