"""The console's logins and its guards against other sites, over HTTP."""

import asyncio
import time

import aiohttp
import pytest

from oned.config.console import ConsoleSettings
from oned.console import live, logins, selection
from oned.raft.types import NO_SERVER, Role
from oned.resources.accounts import logouts
from tests.oned.api.conftest import as_user, one, server, sources
from tests.oned.console.browser import submit

__all__ = ["as_user", "one", "server", "sources"]  # fixtures: changes come through another server


@pytest.fixture
async def alice(serve, one):
    assert await one("user.allocate", "alice", "a-secret", "core", [1]) == 2
    browser = await serve()
    await browser.log_in("alice", "a-secret")
    assert await browser.is_in()
    return browser


async def test_a_login_needs_no_leader_and_holds_on_every_server(serve, database):
    database.state = database.state._replace(role=Role.FOLLOWER, leader_id=NO_SERVER)
    first, second, foreign = await serve(), await serve(), await serve(key="x" * 32)
    cookie = (await first.log_in()).cookies["onezone_session"]
    assert (cookie["httponly"], cookie["samesite"], cookie["path"]) == (True, "Strict", "/console")
    second.ticket = foreign.ticket = first.ticket
    assert (await second.is_in(), await foreign.is_in(), database.applied) == (True, False, 0)


@pytest.mark.parametrize(
    "change",
    [
        ("user.passwd", 2, "another-word"),
        ("user.enable", 2, False),
        ("user.chauth", 2, "public", ""),
        ("user.delete", 2),
    ],
)
async def test_a_change_of_the_account_ends_its_logins_and_open_pages(alice, one, change):
    async with alice.connect() as socket:
        await one(*change)
        async for _heartbeat in socket:
            pass
    assert (socket.close_code, await alice.is_in()) == (live.LOGGED_OUT, False)


async def test_a_ticket_expires_and_cannot_be_altered_or_renewed(alice, clock):
    ticket = alice.ticket
    _, uid, login_id, expires, signature = ticket.split(".")
    for forged in (("0", login_id, expires), (uid, login_id, "9" * 10)):
        alice.ticket = ".".join(("ticket", *forged, signature))
        assert not await alice.is_in()
    assert (await alice.log_in("alice", ticket)).status == 401
    alice.ticket, clock["ahead"] = ticket, ConsoleSettings().session_seconds
    assert not await alice.is_in()


async def test_a_login_from_the_future_is_refused(alice, clock):
    clock["ahead"] = -86400
    assert not await alice.is_in()


async def test_a_login_by_token_has_the_tokens_group_and_ends_with_it(alice, one):
    group = await one("group.allocate", "other")
    await one("user.addgroup", 2, group)
    token = await one("user.login", "alice", "", 600, group)
    cookie = (await alice.log_in("alice", token)).cookies["onezone_session"]
    assert int(cookie["max-age"]) <= 600
    assert (await alice.view(view="account"))["data"]["group"] == "other"
    await one("user.login", "alice", token, 0, -1)
    assert not await alice.is_in()


async def test_a_token_that_expires_during_the_login_gives_no_longer_one(
    alice, one, clock, monkeypatch
):
    authenticate = logins.authenticate

    async def slowly(*arguments):
        caller = await authenticate(*arguments)
        clock["ahead"] = 601
        return caller

    monkeypatch.setattr(logins, "authenticate", slowly)
    await alice.log_in("alice", await one("user.login", "alice", "", 600, 1))
    assert not await alice.is_in()


async def test_a_logout_reaches_other_servers_once_there_is_a_leader(
    alice, serve, database, monkeypatch
):
    monkeypatch.setattr(logins, "RETRY_SECONDS", 0.01)
    copy, other_login, leading = await serve(), await serve(), database.state
    copy.ticket = alice.ticket
    await other_login.log_in("alice", "a-secret")
    database.state = leading._replace(role=Role.FOLLOWER, leader_id=NO_SERVER)
    await alice.send("DELETE", "session")
    assert (await alice.is_in(), await copy.is_in()) == (False, True)
    database.state = leading
    while await copy.is_in():
        await asyncio.sleep(0.01)
    assert await other_login.is_in()


async def test_a_server_catches_up_before_it_accepts_a_login(alice, one, database):
    """The user is disabled by a change that arrives here only with the read barrier."""
    assert await alice.is_in()

    async def catch_up():
        del database.read_barrier
        await one("user.enable", 2, False)

    database.read_barrier = catch_up
    assert not await alice.is_in()


async def test_the_record_of_logouts_is_bounded_and_forgets_none(server, one, database):
    ids = [f"{1_700_000_000 + number}-{'a' * 16}" for number in range(logouts.KEPT + 3)]
    for each in ids:
        await one("user.logout", each)
    assert all(logouts.has_ended(database, 0, each) for each in ids)
    assert not logouts.has_ended(database, 0, f"1700000010-{'b' * 16}")
    assert not logouts.has_ended(database, 1, ids[0])
    assert len(logouts.LOGOUTS.get(database, 0).body.split()) == logouts.KEPT


async def test_wrong_passwords_are_slowed_down_and_log_nobody_out(alice):
    ticket = alice.ticket
    started = time.monotonic()
    statuses = [(await alice.log_in("alice", f"guess-{it}")).status for it in range(11)]
    assert time.monotonic() - started >= 0.5
    statuses += [(await alice.log_in("alice", "guess-0")).status for _ in range(10)]
    alice.ticket = ticket
    assert (statuses, await alice.is_in()) == ([401] * 20 + [429], True)


async def test_a_server_without_the_key_says_so(serve):
    response = await (await serve(key="")).log_in()
    assert (response.status, "one_key" in (await response.json())["error"]) == (503, True)


async def test_a_server_that_cannot_decrypt_ends_no_login_and_calls_no_factor_unsupported(
    alice, one, serve
):
    other = await serve(key="x" * 32)
    other.api.internals.services.observed.lacks_key = lambda: True
    other.ticket = alice.ticket
    assert (await other.send("GET", "session")).status == 503
    sealed = f"oned-sealed:{'0' * 30}."
    await one("user.update", 2, f'FIREEDGE=[TWO_FACTOR_AUTH_SECRET="{sealed}"]', 1)
    assert (await other.log_in("alice", "a-secret")).status == 503


@pytest.mark.parametrize("origin", ["http://127.0.0.1:1", "http://other.test", "null", None])
async def test_other_origins_are_refused(alice, origin):
    for method, path in [("POST", "submit"), ("POST", "session"), ("DELETE", "session")]:
        assert (await alice.send(method, path, {}, Origin=origin)).status == 403
    assert (await alice.send("GET", "tunnel/vm/0/vnc", Origin=origin)).status == 403
    with pytest.raises(aiohttp.WSServerHandshakeError, match="403"):
        await alice.connect(Origin=origin)


async def test_a_form_cannot_act_and_a_proxy_can(alice):
    assert (await alice.send("POST", "submit", {}, **{"X-OneZone-Console": None})).status == 403
    proxied = {"Origin": "https://cloud.test", "X-Forwarded-Host": "cloud.test"}
    assert (await alice.log_in("alice", "a-secret", **proxied)).cookies["onezone_session"]["secure"]


async def test_a_page_without_tls_cannot_use_a_console_with_it(alice):
    for scheme, status in [("http", 403), ("https", 200)]:
        proxied = {"X-Forwarded-Proto": "https", "Origin": alice.origin.replace("http", scheme)}
        assert (await alice.log_in("alice", "a-secret", **proxied)).status == status


@pytest.mark.parametrize("body", [b"", b"[]", b'{"user": "\xff", "password": ""}', b"[" * 99])
async def test_a_malformed_request_is_refused(alice, body):
    url = f"{alice.origin}/console/session"
    async with alice.http.post(url, data=body, headers=alice.headers()) as response:
        assert (response.status, [*await response.json()]) == (400, ["error", "is_unknown"])


async def test_a_tenant_gets_nothing_of_the_zone(alice):
    assert "You may not" in (await alice.view(view="zone"))["error"]


async def test_leases_come_in_pages_and_only_those_that_the_api_shows(alice, one):
    ranges = "AR=[TYPE=IP4, IP=10.0.0.1, SIZE=2] AR=[TYPE=IP4, IP=10.0.1.1, SIZE=9]"
    oid = await one("vn.allocate", f"NAME=net VN_MAD=dummy BRIDGE=br0 {ranges}", -1)
    for owner in (2, 0, 2, 2, 2):
        vm = await one("vm.allocate", f"CPU=1 MEMORY=1 NIC=[NETWORK_ID={oid}]", True)
        await one("vm.chown", vm, owner, -1)
    await one("vdc.delgroup", 0, 1)  # which may use all networks
    assert "You may not" in (await alice.view(view="network", id=oid))["error"]
    await one("vn.chown", oid, 2, -1)
    for offset, vms in [(0, [0, 2]), (2, [3, 4]), (4, [])]:
        page = (await alice.view(view="network", id=oid, offset=offset, limit=2))["data"]
        assert ([it["vm"] for it in page["rows"]], page["total"], page["used"]) == (vms, 4, 5)


@pytest.fixture
def one_page_each(monkeypatch):
    monkeypatch.setattr(live, "PER_USER", 1)


@pytest.mark.usefixtures("one_page_each")
async def test_open_pages_are_limited(alice):
    async with alice.connect() as first, alice.connect() as second:
        assert (await second.receive()).data == live.TOO_MANY
        assert "now" in await first.receive_json()


async def test_files_come_with_a_strict_policy_and_only_by_their_names(serve, tmp_path):
    browser = await serve(novnc=tmp_path)
    page = await browser.send("GET", "")
    assert page.headers["Content-Security-Policy"].startswith(
        "default-src 'none'; script-src 'self';"
    )
    assert (await browser.send("GET", "", **{"If-None-Match": page.headers["ETag"]})).status == 304
    for name in ("novnc/core/rfb.js", "novnc/key-0", "%2e%2e%2froutes.py"):
        assert (await browser.send("GET", name)).status == 404
    assert (await (await serve(enabled=False)).send("GET", "")).status == 404


async def test_user_inputs_are_checked_and_stay_values(alice, one):
    inputs = 'SITE="M|text|Site", COUNT="O|range|How many|1..4|2", KIND="M|fixed|||web"'
    oid = await one("template.allocate", f"NAME=t CPU=1 MEMORY=64 USER_INPUTS=[{inputs}]")
    await alice.log_in()

    def create(**given):
        return submit(alice, "vm-create", oid, **{f"input {it}": given[it] for it in given})

    for wrong in ({}, {"SITE": "a", "COUNT": "5"}, {"SITE": "a", "CPU": "9"}, {"SITE": "]]>"}):
        assert "error" in await create(**wrong)
    site = '"\nMEMORY="1\\'
    vm = await one("vm.info", (await create(SITE=site))["id"])
    assert (vm.ID, vm.TEMPLATE["MEMORY"]) == (0, "64")
    assert dict(vm.USER_TEMPLATE).items() >= {"SITE": site, "COUNT": "2", "KIND": "web"}.items()


async def test_a_list_of_large_objects_is_complete(alice, as_user, monkeypatch):
    monkeypatch.setattr(selection, "BATCH", 2)
    for name in ("web1", "db", "web2", "web3", "web4"):
        await as_user("alice:a-secret")("template.allocate", f"NAME={name} NOTE={'x' * 60_000}")
    shown = (await alice.view(view="templates", search="web", limit=3))["data"]
    assert (shown["total"], [it["name"] for it in shown["rows"]]) == (4, ["web1", "web2", "web3"])


async def test_a_login_with_a_token_for_one_group_records_its_logout(serve, alice, one):
    await alice.log_in("alice", await one("user.login", "alice", "", 600, 1))
    other = await serve()
    other.ticket = alice.ticket
    assert await other.is_in()
    await alice.send("DELETE", "session")
    assert not await other.is_in()
