"""Logins against a real slapd."""

import asyncio
import signal
import xmlrpc.client
from dataclasses import replace
from functools import partial

import aiohttp
import pytest
import yaml
from lxml import etree
from structlog.testing import capture_logs

from lab import slapd
from lab.processes import free_ports
from lab.slapd import BASE
from lab.zonelab.zone import Zone
from oned.api import ldap_logins
from oned.api.logins.ldap.client import ldap3
from oned.base import addresses
from oned.base.clock_and_rng import SYSTEM
from oned.config import ldap
from oned.server.probes.identity_providers import Ldap

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not slapd.PROGRAM, reason="needs slapd"),
]

PASSWORD = "pä:ss word%20"
ALICE, BOB = f"alice:{PASSWORD}", f"bob:{PASSWORD}"
REFUSED, UNAVAILABLE = "couldn't be authenticated", "LDAP is unavailable"
DEV, OPS, POSIX = 100, 101, 102


def dn(name):
    return f"cn={name},{BASE}"


@pytest.fixture
def directory(tmp_path):
    with slapd.running(tmp_path / "slapd") as running:
        yield running


@pytest.fixture
def entries(directory):
    address = ldap3.Server("127.0.0.1", directory.port, get_info=ldap3.NONE)
    with ldap3.Connection(address, slapd.ADMIN, slapd.PASSWORD, raise_exceptions=True) as link:
        link.add(BASE, "domain")
        for name in ("alice", "bob", "oneadmin", "Zoë (QA)"):
            link.add(dn(name), "person", {"sn": name, "userPassword": PASSWORD})
        for name in ("dev", "ops", "leads"):
            link.add(dn(name), "groupOfNames", {"member": dn("alice")})
        link.add(dn("posix"), "posixGroup", {"gidNumber": "1", "memberUid": "alice"})
        yield link


@pytest.fixture
def configure(tmp_path, directory, entries):
    def write(order=("main",), **options):
        main = {":host": "127.0.0.1", ":port": directory.port, ":base": BASE}
        main |= {":user": slapd.ADMIN, ":password": slapd.PASSWORD, ":mapping_default": 1}
        main |= {f":{name}": value for name, value in options.items()}
        servers = {"main": main, "down": main | {":port": free_ports(1)[0]}}
        path = tmp_path / "ldap_auth.conf"
        path.write_text(yaml.safe_dump(servers | {":order": order}))
        return path

    return write


@pytest.fixture
def config(config, configure, request):
    default_auth = getattr(request, "param", "ldap")
    return replace(config, default_auth=default_auth, ldap_auth_conf=configure())


@pytest.fixture
def skipped_seconds():
    return []


@pytest.fixture
def sources(skipped_seconds):
    return replace(SYSTEM, wall=lambda: SYSTEM.wall() + sum(skipped_seconds))


async def send(endpoint, session, method="user.info", arguments=(-1,)):
    """Return the answer or the error message."""
    body = xmlrpc.client.dumps((session, *arguments), f"one.{method}")
    async with aiohttp.request("POST", endpoint, data=body) as response:
        return xmlrpc.client.loads(await response.read())[0][0][1]


def groups(answer):
    assert answer.startswith("<USER>"), answer
    return {int(each.text) for each in etree.fromstring(answer).find("GROUPS")}


@pytest.fixture
async def call(server, one):
    for name in ("dev", "ops", "posix"):
        gid = await one("group.allocate", name)
        await one("group.update", gid, f'GROUP_DN="CN={name}, {BASE}"', 1)
    return partial(send, f"http://127.0.0.1:{server.port}/RPC2")


async def test_concurrent_first_logins_create_one_user(call, one):
    sessions = [f"{name}:{PASSWORD}" for name in ("alice", "Alice", "%61lice") * 3]
    for answer in await asyncio.gather(*map(call, sessions)):
        assert groups(answer) == {DEV, OPS}
    (user,) = [it for it in (await one("userpool.info")).USER if it.AUTH_DRIVER == "ldap"]
    assert ("alice", dn("alice"), "dev") == (user.NAME, user.PASSWORD, user.GNAME)
    assert list((await one("group.info", OPS)).USERS.ID) == [user.ID]
    assert groups(await call(f"Zoë (QA):{PASSWORD}")) == {1}


async def test_wrong_logins_change_nothing(call, database):
    before = database.applied
    names = ("", "nobody", "al*", "alice ", "alice)(cn=*", "alice%00", "oneadmin", "OneAdmin")
    for session in ("alice", "alice:", "alice:wrong", *(f"{it}:{PASSWORD}" for it in names)):
        assert REFUSED in await call(session), session
    assert database.applied == before


@pytest.mark.parametrize("config", ["default"], indirect=True)
async def test_without_default_auth_only_existing_users_log_in(call, one):
    assert REFUSED in await call(ALICE)
    uid = await one("user.allocate", "alice", "", "ldap", [0])
    early_token = await one("user.login", "alice", "", 600, -1)
    assert groups(await call(ALICE)) == {DEV, OPS}
    assert REFUSED in await call(f"alice:{early_token}")
    await one("user.enable", uid, False)
    assert REFUSED in await call(ALICE)


async def test_a_remembered_password_ends_when_its_user_is_disabled(call, one, entries):
    assert groups(await call(ALICE)) == {DEV, OPS}
    entries.delete(dn("alice"))
    for is_enabled in (False, True):
        await one("user.enable", 2, is_enabled)
    assert REFUSED in await call(ALICE)


async def test_groups_and_roles_follow_the_directory(
    call, one, configure, entries, skipped_seconds
):
    configure(group_admin_group_dn=dn("leads"))
    rules = len((await one("acl.info")).ACL)
    await call(ALICE)
    assert (await one("group.info", OPS)).ADMINS.ID == [2]
    entries.delete(dn("dev"))
    entries.delete(dn("leads"))
    assert groups(await call(ALICE)) == {DEV, OPS}
    skipped_seconds.append(901)
    assert groups(await call(ALICE)) == {OPS}
    assert (await one("user.info", 2)).GID == OPS
    assert not (await one("group.info", OPS)).ADMINS.ID
    assert not (await one("group.info", DEV)).USERS.ID
    assert len((await one("acl.info")).ACL) == rules
    entries.delete(dn("alice"))
    skipped_seconds.append(901)
    assert REFUSED in await call(ALICE)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"group": dn("dev")}, {DEV, OPS}),
        ({"group": dn("dev"), "rfc2307bis": False}, {DEV, OPS}),
        ({"group": dn("dev"), "rfc2307bis": False, "group_field": "member:2.5.13.1"}, {DEV, OPS}),
        ({"mapping_default": None, "user": None, "password": None}, {DEV, OPS}),
        ({"mapping_default": None, "order": [["down", "main"]]}, {DEV, OPS}),
        (
            {"group": dn("posix"), "rfc2307bis": False}
            | {"group_field": "memberUid", "user_group_field": "cn"},
            {POSIX},
        ),
    ],
)
async def test_only_members_log_in(call, configure, options, expected):
    configure(**options)
    assert groups(await call(ALICE)) == expected
    assert REFUSED in await call(BOB)


@pytest.mark.parametrize("method", [":simple_tls", ":start_tls"])
async def test_tls_verifies_the_ca_and_host_name(call, configure, directory, method):
    port = directory.tls_port if method == ":simple_tls" else directory.port
    trusted = {":method": method, ":tls_options": {":ca_file": str(directory.certificate)}}
    configure(port=port, encryption=method)
    assert UNAVAILABLE in await call(ALICE)
    configure(port=port, encryption=trusted, host="localhost")
    assert UNAVAILABLE in await call(ALICE)
    configure(port=port, encryption=trusted)
    assert groups(await call(ALICE)) == {DEV, OPS}


@pytest.fixture
def remote(monkeypatch, directory):
    """Treat 127.0.0.1 as another machine, and the directory's second port as 636."""
    monkeypatch.setattr(addresses, "is_loopback", lambda _host: False)
    monkeypatch.setattr(ldap, "LDAPS_PORTS", (directory.tls_port,))


@pytest.mark.usefixtures("remote")
@pytest.mark.parametrize("port", ["port", "tls_port"])
async def test_a_remote_directory_needs_a_trusted_certificate(
    server, call, configure, directory, port, *, monkeypatch
):
    port, probe = getattr(directory, port), Ldap(server.changes.services)
    configure(port=port)
    with capture_logs() as logs:
        assert UNAVAILABLE in await call(ALICE)
    for text in (str(logs), await probe.check()):
        assert "self-signed certificate" in text
        assert ":ca_file" in text
    configure(port=port, encryption={":tls_options": {":ca_file": str(directory.certificate)}})
    assert groups(await call(ALICE)) == {DEV, OPS}
    configure(port=port)
    monkeypatch.setenv("SSL_CERT_FILE", str(directory.certificate))
    assert groups(await call(BOB)) == {1}


@pytest.mark.usefixtures("remote")
@pytest.mark.parametrize("options", [{}, {"host": "ldap://127.0.0.1", "encryption": ":simple_tls"}])
async def test_clear_text_to_a_remote_directory_must_be_asked_for(
    server, configure, tmp_path, options
):
    probe = Ldap(server.changes.services)
    with slapd.running(tmp_path / "plain", has_tls=False) as plain:
        configure(port=plain.port, **options)
        assert "refuses StartTLS" in (fault := await probe.check())
        assert ":encryption: false" in fault
        configure(port=plain.port, encryption=False)
        assert await probe.check() == ""


@pytest.mark.parametrize("options", [{"mapping_default": None}, {"group": dn("dev")}])
async def test_only_a_verified_login_without_groups_ends_access(
    call, configure, entries, skipped_seconds, options
):
    token = f"alice:{await call(ALICE, 'user.login', ('alice', '', 9000, -1))}"
    for name in ("dev", "ops"):
        entries.delete(dn(name))
    skipped_seconds.append(901)
    for fault in (
        {"order": ["main", "down"], "group": dn("dev")},
        {"rfc2307bis": False, "group_base": dn("missing")},
    ):
        configure(**options | fault)
        assert UNAVAILABLE in await call(ALICE)
    configure(**options)
    assert REFUSED in await call("alice:wrong")
    assert groups(await call(token)) == {DEV, OPS}
    assert REFUSED in await call(ALICE)
    assert REFUSED in await call(token)
    entries.add(dn("dev"), "groupOfNames", {"member": dn("alice")})
    assert groups(await call(ALICE)) == {DEV}
    assert REFUSED in await call(token)


async def test_with_a_second_factor_the_directorys_password_is_not_enough(call, one):
    token = await call(ALICE, "user.login", ("alice", "", 600, -1))
    await one("user.update", 2, "FIREEDGE=[TWO_FACTOR_AUTH_SECRET=MFRGGZDFMZTWQ2LK]", 1)
    assert "needs a second factor" in await call(ALICE)
    assert groups(await call(f"alice:{token}")) == {DEV, OPS}


async def test_a_token_cannot_prolong_itself(call, skipped_seconds):
    token = await call(ALICE, "user.login", ("alice", "", 600, -1))
    assert await call(f"alice:{token}", "user.login", ("alice", token, 9000, -1)) == token
    skipped_seconds.append(601)
    assert REFUSED in await call(f"alice:{token}")


async def test_a_hanging_directory_delays_only_new_logins(call, one, directory, configure):
    configure(timeout=60)
    token = await call(ALICE, "user.login", ("alice", "", 600, -1))
    directory.process.send_signal(signal.SIGSTOP)
    calls = [asyncio.create_task(call(BOB)) for _ in range(ldap_logins.WAITING_EACH + 1)]
    (excess,), waiting = await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
    assert "too many logins" in excess.result()
    await one("group.allocate", "meanwhile")
    assert groups(await call(ALICE)) == groups(await call(f"alice:{token}")) == {DEV, OPS}
    assert not any(each.done() for each in waiting)
    directory.process.send_signal(signal.SIGCONT)
    assert all(groups(each) == {1} for each in await asyncio.gather(*waiting))


async def test_a_lookup_times_out(call, directory, configure):
    configure(timeout=1)
    directory.process.send_signal(signal.SIGSTOP)
    assert UNAVAILABLE in await call(ALICE)


async def test_the_first_login_may_be_an_upload_a_tunnel_or_a_long_call(call, server):
    def login(name, password=PASSWORD):
        return {"Authorization": aiohttp.encode_basic_auth(name, password)}

    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.port}") as client:
        for password, status in (("wrong", 401), (PASSWORD, 200)):
            async with client.get("/upload", headers=login("alice", password)) as response:
                assert response.status == status
        for password, status in (("wrong", "^401"), (PASSWORD, "^404")):  # there is no VM
            with pytest.raises(aiohttp.WSServerHandshakeError, match=status):
                await client.ws_connect("/tunnel/vm/0/serial", headers=login("bob", password))
    template = "NAME=long A=" + "x" * 70_000
    assert await call(f"Zoë (QA):{PASSWORD}", "template.allocate", (template,)) == 0


async def test_users_log_in_through_a_follower_before_and_after_a_failover(tmp_path, configure):
    async def leader_and_follower():
        while not (leader := await zone.leader()):
            await asyncio.sleep(0.1)
        follower = next(it for it, up in (await zone.statuses()).items() if up and it != leader)
        return leader, partial(send, zone.endpoints()[follower])

    zone = Zone(tmp_path / "zone")
    try:
        await zone.found(3)
        settings = f'DEFAULT_AUTH = "ldap"\nLDAP_AUTH_CONF = "{configure()}"\n'
        for name, server in zone.local.servers.items():
            server.config.path.write_text(settings + server.config.path.read_text())
            await zone.kill(name)
            await zone.start(name)
        await zone.converged()
        leader, call = await leader_and_follower()
        await call(zone.session, "group.allocate", ("dev",))
        await call(zone.session, "group.update", (DEV, f'GROUP_DN="{dn("dev")}"', 1))
        assert groups(await call(ALICE)) == {DEV}
        token = await call(ALICE, "user.login", ("alice", "", 600, -1))

        await zone.kill(leader)
        _, call = await leader_and_follower()
        assert groups(await call(f"alice:{token}")) == {DEV}
        assert await call(ALICE, "user.update", (2, "A=b", 1)) == 2
        assert await call(BOB, "template.allocate", ("NAME=b",)) == 0
    finally:
        await zone.close()


async def test_a_directory_is_a_problem_while_none_of_its_servers_answers(server, configure):
    probe = Ldap(server.changes.services)
    configure(order=["down", "main"])
    assert "cannot reach the LDAP directory at 127.0.0.1:" in await probe.check()
    configure(order=[["down", "main"]], password="it is not sent")
    assert await probe.check() == ""
