"""Single sign-on over HTTP, with a provider that can lie."""

import asyncio
import base64
import json
import time
import xmlrpc.client

import pytest
from aiohttp import web
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from joserfc import jwt
from joserfc.jwk import ECKey, OctKey
from structlog.testing import capture_logs

from oned.api import oidc_logins
from oned.api.logins.oidc import provider as client
from oned.config import parse_config
from oned.console import sign_on
from oned.model.standby import Standby
from oned.model.tables import attributes
from oned.model.tables.entry import Change
from oned.raft.types import NO_SERVER, Role
from oned.resources.zone.restores import copies
from oned.server.probes.identity_providers import OpenId
from tests.oned.api.conftest import ONEADMIN, Client
from tests.oned.console import openid
from tests.oned.console.authenticator_app import code
from tests.oned.console.browser import submit
from tests.oned.console.openid import begin, finish
from tests.oned.console.signing_on import carol, config, log_in, provider, settings, user

__all__ = ["carol", "config", "log_in", "provider", "settings", "user"]  # fixtures

DEV, OPS = 100, 101


def api_of(browser, session):
    return Client(int(browser.origin.rpartition(":")[2]), session)


async def test_the_first_login_creates_the_user_and_later_ones_follow_the_groups(
    carol, log_in, user, provider
):
    assert (await log_in(), await carol.is_in()) == ("carol", True)
    assert (user().driver, user().password, user().groups) == (
        "oidc",
        f"{provider.issuer}#7",
        {DEV},
    )
    assert await log_in(groups=["ops", "dev", "other", 3]) == "carol"
    assert (user().gid, user().groups) == (DEV, {DEV, OPS})
    assert await log_in(groups="ops", preferred_username="renamed") == "carol"
    assert (user().gid, user().groups, user("renamed")) == (OPS, {OPS}, None)
    assert (await carol.log_in("carol", user().password)).status == 401


async def test_enrolling_a_factor_does_not_prolong_a_login(carol, log_in, clock, config):
    await log_in()
    clock["ahead"] = config.console.session_seconds - 100
    asked = await (await carol.send("POST", "session/enroll", {})).json()
    answer = {"challenge": asked["challenge"], "code": code(asked["secret"], clock["ahead"])}
    response = await carol.send("POST", "session/code", answer)
    carol.ticket = response.cookies["onezone_session"].value
    assert await carol.is_in()
    clock["ahead"] += 101
    assert not await carol.is_in()


async def test_the_console_can_lock_out_a_suspended_user(admin, log_in, user):
    await log_in()
    await log_in(groups=[])
    assert (await admin.view(view="user", id=user().oid))["data"]["is_suspended"]
    await submit(admin, "user-disable", user().oid)
    assert user().is_locked_out


async def test_the_provider_does_not_replace_a_required_second_factor(carol, log_in, one):
    await one("group.update", DEV, "REQUIRE_SECOND_FACTOR=YES", 1)
    assert "second factor" in await log_in()
    assert not await carol.is_in()


@pytest.mark.parametrize("driver", ["core", "ldap", "oidc"])
async def test_another_account_is_never_taken_over(log_in, one, user, driver, provider):
    password = f"{provider.issuer}#{'8' if driver == 'oidc' else '7'}"
    await one("user.allocate", "carol", password, driver, [1])
    before = user()
    for name in ("carol", "oneadmin", "serveradmin"):
        assert "belongs to another account" in await log_in(preferred_username=name)
    assert user() == before


async def test_only_oneadmins_group_links_an_account_and_never_oneadmin(
    alice, log_in, one, provider
):
    await one("group.addadmin", 1, 2)
    with pytest.raises(Exception, match="Only group oneadmin may set the driver oidc"):
        await api_of(alice, "alice:a-secret")(
            "user.allocate", "x", f"{provider.issuer}#7", "OIDC", [1]
        )
    await one("user.update", 2, f'NOTE="{provider.issuer}#9"', 1)
    assert await log_in(sub="9") == "carol"
    await one("user.chauth", 2, "oidc", f"{provider.issuer}#7")
    assert await log_in() == "alice"
    await one("user.enable", 2, False)
    assert await log_in() == "401 Your account is disabled"
    await one("user.chauth", 0, "oidc", f"{provider.issuer}#0")
    assert "another account" in await log_in(sub="0", preferred_username="oneadmin")


@pytest.mark.parametrize("settings", [{}, {"default_group": "oneadmin"}, {"default_group": "gone"}])
async def test_oneadmins_group_takes_only_the_group_that_it_names(log_in, one, user):
    assert "None of your groups" in await log_in(groups=["oneadmin", "0", "DEV", ""])
    await one("group.update", 0, "OIDC_GROUP=a OIDC_GROUP=cloud-admins", 1)
    assert (await log_in(groups=["cloud-admins"]), user().groups) == ("carol", {0})


@pytest.mark.parametrize(
    "settings", [{"default_group": "users", "groups_claim": "realm.roles", "user_claim": "email"}]
)
async def test_other_claims_and_the_userinfo_can_name_user_and_groups(log_in, provider, user):
    assert "no valid user name" in await log_in(email="c@x", email_verified=False)
    assert (await log_in(email="c@x"), user("c@x").groups) == ("c@x", {1})
    provider.userinfo = {"realm": {"roles": ["ops"]}}
    assert (await log_in(), user("c@x").groups) == ("c@x", {OPS})
    provider.userinfo |= {"sub": "8"}
    assert "about another user" in await log_in()


async def test_wrong_claims_are_refused(log_in, user):
    now = int(time.time())
    for name, value in [
        *[("exp", it) for it in (now - 61, None, "never", float("nan"))],
        *[("aud", it) for it in ("other", ["other"], ["onezone", "other"], None)],
        *[("iss", it) for it in ("https://localhost", None)],
        *[("nonce", it) for it in ("other", None)],
        *[("sub", it) for it in ("", None, 7, "x" * 256, "\n")],
        *[("iat", now + 600), ("nbf", now + 600), ("azp", "other")],
    ]:
        assert f"401 Single sign-on failed: the ID token's {name}" in await log_in(**{name: value})
    for name in ("a\nb", "x" * 129, "admin\u200b", ["carol"]):
        assert (await log_in(preferred_username=name)).startswith("401 The provider gives you")
    assert "more groups" in await log_in(groups=None, _claim_names={"groups": "src1"})
    assert user() is None
    assert await log_in(aud=["onezone", "other"], azp="onezone") == "carol"


async def test_wrong_signatures_are_refused_and_a_new_key_counts_at_once(log_in, provider, user):
    right, stranger = provider.sign, ECKey.generate_key("P-256")
    shared = OctKey.import_key(openid.SECRET * 2)
    for provider.sign in (
        openid.unsigned,
        lambda it: jwt.encode(
            {"alg": "ES256", "jwk": stranger.as_dict(private=False)}, it, stranger
        ),
        lambda it: jwt.encode({"alg": "HS256"}, it, shared),
        lambda it: f"{right(it | {'sub': '8'}).rpartition('.')[0]}.{right(it).rpartition('.')[2]}",
        lambda _: "no.token",
    ):
        assert "is not signed with a key of the provider" in await log_in()
    assert user() is None
    provider.sign, provider.key = right, stranger
    assert await log_in() == "carol"


async def test_any_server_takes_an_answer_but_only_once(carol, provider, serve, log_in, user):
    other = await serve()
    host = {"Origin": carol.origin, "Host": carol.origin.removeprefix("http://")}
    other.headers = lambda **changed: carol.headers(**changed) | host
    answer = await begin(other, provider)
    both = await asyncio.gather(finish(carol, answer), finish(carol, answer))
    assert sorted(it[:15] for it in both) == ["401 This answer", "carol"]
    assert await log_in(groups=["ops"]) == "carol"
    assert ("used already" in await finish(other, answer), user().groups) == (True, {OPS})


async def test_an_answer_needs_its_own_browser_and_attempt(carol, provider, clock):
    answer, foreign = await begin(carol, provider), await begin(carol, provider)
    for change, text in [
        ({"cookie": ""}, "did not begin"),
        ({"cookie": foreign["cookie"]}, "did not begin"),
        ({"state": foreign["state"]}, "did not begin"),
        ({"state": "é"}, "did not begin"),
        ({"iss": "https://localhost"}, "another provider"),
        ({"error": "access_denied"}, "reports the error access_denied"),
        ({"error": "Call 555"}, "reports the error unknown"),
    ]:
        assert text in await finish(carol, answer | change)
    assert "token" not in provider.asked
    assert "does not accept the code" in await finish(carol, answer | {"code": foreign["code"]})
    clock["ahead"] = oidc_logins.ATTEMPT_SECONDS + 2
    assert "took too long" in await finish(carol, answer)
    clock["ahead"] = 0
    assert await finish(carol, answer) == "carol"


async def test_a_login_waits_for_a_leader(carol, provider, database):
    answer, leading = await begin(carol, provider), database.state
    database.state = leading._replace(role=Role.FOLLOWER, leader_id=NO_SERVER)
    finishing = asyncio.create_task(finish(carol, answer))
    assert not (await asyncio.wait([finishing], timeout=0.5))[0]
    database.state = leading
    assert await finishing == "carol"


async def test_a_standby_admits_known_users_once(carol, provider, log_in, database):
    assert await log_in() == "carol"
    position = Standby(history="solo-00000000-00000000", index=1, term=1).row()
    database.apply(Change((*attributes.put(*position), *copies.marked(database, inactive=True))))
    applied, answer = database.applied, await begin(carol, provider)
    assert (await finish(carol, answer), await carol.is_in()) == ("carol", True)
    assert "used already" in await finish(carol, answer)
    for claims in ({"groups": ["ops"]}, {"sub": "8", "preferred_username": "dave"}):
        assert "standby" in await log_in(**claims)
    assert database.applied == applied


async def test_a_token_lasts_a_day_and_gets_no_other(carol, log_in, user, one):
    await log_in()
    token = "a" * 64
    assert "error" not in await submit(carol, "user-token", VALID_PERIOD="86400", TOKEN=token)
    api = api_of(carol, f"carol:{token}")
    assert (await api("user.info", -1)).NAME == "carol"
    for text in (token, ""):
        with pytest.raises(Exception, match="single sign-on"):
            await api("user.login", "carol", text, 3600)
    await carol.log_in("carol", token)
    refused = await submit(carol, "user-token", VALID_PERIOD="86400", TOKEN="b" * 64)
    assert "single sign-on" in refused["error"]
    await api("user.login", "carol", token, 0)
    await one("user.login", "carol", "", -1, DEV)
    assert [0 < it.expires <= time.time() + 86400 for it in user().tokens] == [True]


@pytest.mark.parametrize("groups", [["sales"], [], None])
async def test_losing_the_last_group_ends_access_until_it_returns(carol, log_in, user, one, groups):
    await one("group.update", 0, "OIDC_GROUP=admins", 1)
    await log_in(groups=["admins", "dev"])
    await one("user.login", "carol", "", 600, DEV)
    ticket = carol.ticket
    assert "None of your groups" in await log_in(groups=groups)
    carol.ticket = ticket
    assert (user().enabled, user().groups, await carol.is_in()) == (False, {1}, False)
    assert (await log_in(), user().groups, user().tokens) == ("carol", {DEV}, [])
    carol.ticket = ticket
    assert not await carol.is_in()
    await log_in(groups=groups)
    await one("user.enable", user().oid, False)
    assert "disabled" in await log_in()


async def test_groups_that_the_provider_withholds_revoke_nothing(log_in, user):
    await log_in()
    before = user().body()
    assert "more groups" in await log_in(groups=None, _claim_names={"groups": "src1"})
    assert user().body() == before


async def test_a_suspension_is_retried_until_there_is_a_leader(log_in, user, database, monkeypatch):
    monkeypatch.setattr("oned.api.suspensions._WAIT_SECONDS", 0.05)
    monkeypatch.setattr("oned.api.suspensions._RETRY_SECONDS", 0.01)
    monkeypatch.setattr("oned.api.leader._WAIT_SECONDS", 0)
    await log_in()
    leading = database.state
    database.state = leading._replace(role=Role.FOLLOWER, leader_id=NO_SERVER)
    assert "None of your groups" in await log_in(groups=[])
    assert user().enabled
    database.state = leading
    async with asyncio.timeout(10):
        while not user().is_suspended:
            await asyncio.sleep(0.01)


@pytest.mark.parametrize("settings", [{"groups_claim": "", "default_group": "dev"}])
async def test_a_provider_without_groups_leaves_local_groups_alone(log_in, user, one):
    await log_in()
    await one("user.chgrp", user().oid, OPS)
    await one("user.addgroup", user().oid, 0)
    assert (await log_in(), user().groups) == ("carol", {0, OPS})


async def test_a_services_session_gets_no_token_and_ends_with_a_suspension(carol, log_in, user):
    await log_in()
    key = user("serveradmin").password[:32].encode()
    text = f"serveradmin:carol:{int(time.time()) + 600}".encode()
    padding = 16 - len(text) % 16
    encryptor = Cipher(algorithms.AES(key), modes.CBC(key[:16])).encryptor()
    token = base64.b64encode(encryptor.update(text + bytes([padding]) * padding)).decode()
    api = api_of(carol, f"serveradmin:carol:{token}")
    assert (await api("user.info", -1)).NAME == "carol"
    with pytest.raises(Exception, match="single sign-on"):
        await api("user.login", "carol", "", 3600)
    await log_in(groups=[])
    with pytest.raises(Exception, match="authenticated"):
        await api("user.info", -1)


async def test_forbidden_characters_in_a_new_name_are_encoded(log_in):
    assert await log_in(preferred_username="AD\\Zoë O'Neil#1") == "AD%5CZoë%20O%27Neil%231"


async def test_outcomes_and_new_accounts_are_audited(log_in, provider, one, monkeypatch):
    lines = []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))
    assert await log_in() == "carol"
    await log_in(groups=["other"])
    await log_in(exp=1)
    provider.answers = {"keys": lambda: web.Response(status=500)}
    await log_in()
    found = [json.loads(it) for it in lines]
    assert [(it["user"], it["call"], it.get("error")) for it in found] == [
        ("carol", "login", None),
        ("carol", "login", "AUTHENTICATION"),
        ("", "login", "AUTHENTICATION"),
        ("", "login", "UNAVAILABLE"),
    ]
    assert all("oidc" in it and "127.0.0.1" in it for it in lines)
    stored = [json.loads(it) for it in (await one("zone.audit", "0")).split("\n")[1:]]
    assert [it["call"] for it in stored if "sign" in it["call"]] == ["sign-on"]
    assert "secret-" not in str(lines)


async def test_no_setting_shows_the_secret(admin):
    call = xmlrpc.client.dumps((ONEADMIN,), "one.system.config")
    async with admin.http.post(f"{admin.origin}/RPC2", data=call) as response:
        shown = await response.text()
    assert ("CLIENT_SECRET_FILE" in shown, openid.SECRET in shown) == (True, False)


async def test_passwords_work_while_the_provider_hangs(carol, admin, provider, monkeypatch):
    monkeypatch.setattr(sign_on, "WAITING_EACH", 2)
    provider.is_awake.clear()
    tries = [asyncio.create_task(carol.send("POST", "sign-on/begin", {})) for _ in range(3)]
    assert (await next(asyncio.as_completed(tries))).status == 429
    assert (await admin.log_in()).ok
    assert await (await carol.send("GET", "sign-on")).json() == {"label": "single sign-on"}
    provider.is_awake.set()
    assert sorted(it.status for it in await asyncio.gather(*tries)) == [200, 200, 429]
    assert provider.asked == ["openid-configuration"]


async def test_a_providers_faults_are_logged_without_secrets(
    carol, provider, log_in, config, monkeypatch
):
    monkeypatch.setattr(client, "KEPT_SECONDS", 0)
    monkeypatch.setattr(sign_on, "LOG_SECONDS", 0)

    async def fails(cause, path="sign-on/begin"):
        with capture_logs() as logs:
            if path:
                assert (await carol.send("POST", path, {})).status == 502
            else:
                assert (await log_in()).startswith("502 Single sign-on is unavailable")
        assert (cause in str(logs), "secret-" in str(logs)) == (True, False), logs

    for answer, cause in [
        (lambda: web.json_response({"error": openid.SECRET}, status=500), "answered 500"),
        (lambda: web.Response(status=307, headers={"Location": "/other"}), "answered 307"),
        (lambda: web.Response(text=openid.SECRET), "not that of OpenID Connect"),
        (lambda: web.Response(body=bytes(client.ANSWER_MAX + 1)), "more than 1 MiB"),
    ]:
        provider.answers = {"token": answer}
        await fails(cause, "")
    provider.answers = {}
    for provider.described, cause in [
        ({"issuer": "https://localhost"}, "calls itself"),
        ({"authorization_endpoint": "javascript:alert(1)"}, "without HTTPS"),
    ]:
        await fails(cause)
    provider.described = {"token_endpoint_auth_methods_supported": ["client_secret_post"]}
    assert await log_in() == "carol"
    with monkeypatch.context() as patch:
        patch.setattr(client, "REQUEST_SECONDS", 0.05)
        provider.is_awake.clear()
        await fails("no complete answer")
    provider.is_awake.set()
    config.oidc.client_secret_file.write_text("secret-but-wrong")
    await fails("invalid_client", "")
    config.oidc.client_secret_file.unlink()
    await fails("OIDC/CLIENT_SECRET_FILE cannot be read")


@pytest.mark.parametrize(
    ("issuer", "is_valid"),
    [
        *[
            (it, True)
            for it in ("https://localhost/realms/a/", "http://[::1]:1", "http://localhost")
        ],
        *[(it, False) for it in ("http://localhost.invalid", "localhost", "https://localhost#a")],
    ],
)
def test_an_issuer_needs_https_unless_it_is_local(issuer, is_valid):
    config = parse_config(f'OIDC = [ ISSUER = "{issuer}" ]')
    assert (config.oidc.issuer, not config.slips) == (issuer * is_valid, is_valid)


async def test_a_dead_provider_is_a_problem_from_its_second_failure(admin, provider):
    probe = OpenId(admin.api.changes.services)
    await probe.step()
    await provider.stop()
    await probe.step()
    assert list(probe.judge({})) == []
    await probe.step()
    assert [finding.name for finding in probe.judge({})] == ["identity_provider"]
