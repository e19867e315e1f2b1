"""What an expiring token creates ends with it, in the API and console."""

import xmlrpc.client
from asyncio import to_thread
from dataclasses import replace

import pytest

from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.base.clock_and_rng import SYSTEM
from oned.model.accounts import users
from oned.model.accounts.users import NEVER
from oned.model.tables.entry import Change
from tests.oned.console.authenticator_app import IN_SUNSTONE, answer, challenge, code, enroll
from tests.oned.console.browser import describe, submit

ADMIN, ALICE, SHORT = "oneadmin:opennebula", "alice:a-secret", "alice:short-word"
REFUSED = "An expiring token cannot change its user's"


@pytest.fixture
async def api(admin, alice):
    """Return a call's whole response. alice has the token "short-word", for ten minutes."""

    async def call(session, method, *parameters):
        with xmlrpc.client.ServerProxy(f"{admin.origin}/RPC2") as proxy:
            return await to_thread(getattr(proxy, f"one.{method}"), session, *parameters)

    assert (await call(ALICE, "user.login", "alice", "short-word", 600))[0]
    return call


def expiries(database, name="alice"):
    return {token.token: token.expires for token in users.by_name(database, name).tokens}


@pytest.mark.parametrize("driver", ["core", "ldap", "public", "x509", "server_cipher"])
async def test_its_tokens_expire_with_it_whatever_the_driver(api, database, clock, driver):
    assert (await api(ALICE, "user.login", "alice", "long-word", 7200))[0]
    database.apply(Change((replace(users.by_name(database, "alice"), driver=driver).update(),)))
    end = expiries(database)["short-word"]
    clock["ahead"] = 100
    for token, period in (
        ("endless-word", NEVER),
        ("later-word", 3600),
        ("short-word", 600),
        ("sooner-word", 5),
    ):
        assert (await api(SHORT, "user.login", "alice", token, period))[:2] == [True, token]
    assert (await api("alice:later-word", "user.login", "alice", "grandchild", NEVER, 1))[0]
    stored = expiries(database)
    assert {
        stored[token] for token in ("short-word", "endless-word", "later-word", "grandchild")
    } == {end}
    assert stored["sooner-word"] < end < stored["long-word"]
    clock["ahead"] = 601
    assert not (await api("alice:endless-word", "user.info", -1))[0]


async def test_an_administrators_token_gives_others_no_longer_one(api, database):
    assert (await api(ADMIN, "user.login", "oneadmin", "short-word", 60))[0]
    assert (await api("oneadmin:short-word", "user.login", "alice", "given-word", NEVER, 1))[0]
    assert expiries(database)["given-word"] == expiries(database, "oneadmin")["short-word"]
    assert REFUSED in (await api("oneadmin:short-word", "user.chauth", 0, "core", "other-word"))[1]
    assert (await api("oneadmin:short-word", "user.passwd", 2, "reset-word"))[0]


async def test_it_changes_neither_password_nor_factor(api, database):
    before = users.body_of(database, "alice")
    for method, *arguments in (
        ("passwd", "other-word"),
        ("passwd", "a-secret"),  # Success would confirm a guess.
        ("update", IN_SUNSTONE, 1),
        ("update", 'SUNSTONE=[WEBAUTHN_CREDENTIALS="key"]', 0),
    ):
        assert REFUSED in (await api(SHORT, f"user.{method}", 2, *arguments))[1]
    assert users.body_of(database, "alice") == before
    assert (await api(ALICE, "user.update", 2, IN_SUNSTONE, 1))[0]
    removal = 'FIREEDGE=[TWO_FACTOR_AUTH_SECRET=""]'
    assert REFUSED in (await api(SHORT, "user.update", 2, removal, 1))[1]
    assert (await api(SHORT, "user.update", 2, "FIREEDGE=[SCHEME=dark]", 0))[0]


async def test_passwords_endless_tokens_and_services_have_no_limit(api, database):
    key = users.by_name(database, "serveradmin").password
    soon = int(SYSTEM.wall()) + 60
    service = f"serveradmin:alice:{seal_cipher_token(key, 'serveradmin:alice', soon)}"
    for number, session in enumerate((ALICE, "alice:number-0", service)):
        assert (await api(session, "user.login", "alice", f"number-{number}", NEVER))[0]
        assert expiries(database)[f"number-{number}"] == NEVER
    assert (await api(service, "user.update", 2, IN_SUNSTONE, 1))[0]
    assert (await api("alice:number-0", "user.passwd", 2, "other-word"))[0]
    assert (await api(service, "user.passwd", 2, "another-word"))[0]


async def test_sunstone_lifts_no_limit_for_a_user_who_needs_a_token_there(api, alice, database):
    await alice.log_in("alice", "a-secret")
    await enroll(alice)
    key = users.by_name(database, "serveradmin").password
    end = int(SYSTEM.wall()) + 3 * 3600
    service = f"serveradmin:alice:{seal_cipher_token(key, 'serveradmin:alice', end)}"
    assert (await api(service, "user.login", "alice", "endless-word", NEVER))[0]
    assert expiries(database)["endless-word"] == expiries(database)["short-word"]
    assert REFUSED in (await api(service, "user.passwd", 2, "other-word"))[1]
    assert (await api(service, "user.login", "alice", "", 0))[0]  # Revoking them gains nothing.
    assert expiries(database) == {}
    assert (await api(service, "user.login", "alice", "endless-word", NEVER))[0]
    assert abs(expiries(database)["endless-word"] - end) <= 1


async def test_the_console_has_the_same_limits_and_names_them(api, alice, database):
    await alice.log_in("alice", "short-word")
    assert "no later than" in str((await describe(alice, "user-token"))["notes"])
    await submit(alice, "user-token", VALID_PERIOD=str(NEVER), TOKEN="a" * 64)
    assert expiries(database)["a" * 64] == expiries(database)["short-word"]
    assert REFUSED in str(await describe(alice, "user-password", 2))
    offered = await alice.send("POST", "session/enroll", {})
    assert (offered.status, "without a token" in await offered.text()) == (403, True)
    refusal = await api(alice.ticket, "user.enrollfactor", "A" * 32, "0" * 64)
    assert REFUSED in refusal[1]

    await alice.log_in("alice", "a-secret")
    secret = (await enroll(alice))["secret"]
    assert (
        await answer(alice, await challenge(alice, password="short-word"), code(secret, 30)) == ""
    )
    assert REFUSED in (await api(alice.ticket, "user.resetfactor", 2))[1]


@pytest.mark.parametrize(
    ("session", "egid", "warning"),
    [
        (SHORT, -1, "The token expires with the one that has created it"),
        (ADMIN, 0, "works only once alice is in the group 0"),
    ],
)
async def test_a_token_that_is_not_as_asked_comes_with_a_warning(
    api, admin, session, egid, warning
):
    body = xmlrpc.client.dumps((session, "alice", "", 3600, egid), "one.user.login")
    async with admin.http.post(f"{admin.origin}/RPC2", data=body) as response:
        assert warning in str(response.headers)
