"""The console asks for a code, and a password alone does not get around that."""

import json
import time
import xmlrpc.client
from asyncio import to_thread
from dataclasses import replace

import pytest
from aiohttp import encode_basic_auth

from oned.api.channels import backups, tunnels, uploads
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.cli import programs
from oned.cli.command import exit_code
from oned.console.second_factors import CHALLENGE_SECONDS
from oned.model.accounts import second_factors, users
from oned.model.tables.entry import Change
from oned.resources.accounts.second_factors import FREE
from tests.oned.console.authenticator_app import (
    IN_SUNSTONE,
    SECRET,
    answer,
    challenge,
    code,
    enroll,
)
from tests.oned.console.browser import Browser, submit

ADMIN, ALICE = "oneadmin:opennebula", "alice:a-secret"
REQUIRE = "REQUIRE_SECOND_FACTOR=YES"
TOKEN = "0123456789abcdef" * 4


@pytest.fixture
def api(admin):
    """Return whether a call has succeeded, and its answer."""

    async def call(session, method, *parameters):
        with xmlrpc.client.ServerProxy(f"{admin.origin}/RPC2") as proxy:
            return (await to_thread(getattr(proxy, f"one.{method}"), session, *parameters))[:2]

    return call


@pytest.mark.parametrize(
    ("vector", "secret"),
    [("FIREEDGE", SECRET), ("SUNSTONE", SECRET.lower() * 2), ("SUNSTONE", SECRET + "MFRGGZDFMY")],
)
async def test_sunstones_code_works_once(alice, one, serve, vector, secret):
    await one("user.update", 2, f"{vector}=[TWO_FACTOR_AUTH_SECRET={secret}]", 1)
    assert not await alice.is_in()
    asked = await challenge(await serve())
    assert asked.keys() == {"challenge", "error"}
    assert "wrong, or has expired" in await answer(alice, asked, code(secret, -90))
    assert "wrong, or has expired" in await answer(alice, asked, code(secret, 120))
    earlier, now = code(secret), code(secret, 30)
    assert await answer(alice, asked, f"{now[:3]} {now[3:]}") == ""
    for used in (now, earlier):
        assert "has been used" in await answer(alice, await challenge(alice), used)


async def test_a_used_code_is_audited_as_a_refusal(alice, one, monkeypatch):
    await one("user.update", 2, IN_SUNSTONE, 1)
    used = code(SECRET)
    assert await answer(alice, await challenge(alice), used) == ""
    asked, lines = await challenge(alice), []
    monkeypatch.setattr("oned.telemetry.logs.write_json", lambda _event, new: lines.extend(new))
    await answer(alice, asked, used)
    found = [(it["call"], it["outcome"], it["error"]) for it in map(json.loads, lines)]
    assert found == [(call, "refused", "USED_CODE") for call in ("one.user.checkcode", "login")]


def test_the_example_of_the_standard():
    secret = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
    steps = [second_factors.step_of(secret, "081804", 1111111109 + it) for it in (-60, 0, 30, 60)]
    assert steps == [0, 37037036, 37037036, 0]


async def test_a_challenge_is_no_session_and_soon_ends(alice, one, api, clock):
    former = alice.ticket
    await one("user.update", 2, IN_SUNSTONE, 1)
    asked = await challenge(alice)
    alice.ticket = asked["challenge"]
    assert not await alice.is_in()
    assert not (await api(asked["challenge"], "user.info", -1))[0]
    assert "expired" in await answer(alice, {"challenge": former}, code())
    clock["ahead"] = CHALLENGE_SECONDS + 1
    assert "Start again" in await answer(alice, asked, code(ahead=clock["ahead"]))
    clock["ahead"] = 0
    await one("user.passwd", 2, "other-word")
    assert "Start again" in await answer(alice, asked, code())


@pytest.mark.parametrize("egid", [-1, 1])
async def test_a_login_token_does_not_replace_the_code(alice, one, api, egid):
    _, token = await api(ALICE, "user.login", "alice", "", 600, egid)
    await one("user.update", 2, IN_SUNSTONE, 1)
    assert await answer(alice, await challenge(alice, password=token), code()) == ""
    await one("user.login", "alice", token, 0)
    assert not await alice.is_in()


async def test_guesses_are_slowed_but_do_not_lock_the_owner_out(alice, one, clock):
    factor = await enroll(alice)
    asked = await challenge(alice)
    for _ in range(FREE):
        assert "is wrong" in await answer(alice, asked, "12345")
    for step in range(1, 7):
        clock["ahead"] += 5 * 2 ** (step - 1)
        assert "is wrong" in await answer(alice, asked, "12345")
    await one("user.passwd", 2, "other-word")  # Neither this nor a new login helps.
    asked = await challenge(alice, password="other-word")
    right = code(factor["secret"], clock["ahead"])
    assert "Too many wrong codes. Try again in 3" in await answer(alice, asked, right)
    assert await answer(alice, asked, factor["recovery_codes"][0].upper()) == ""
    assert await answer(alice, asked, right) == ""


async def test_enrolment_recovery_and_reset(alice, admin):
    other = Browser(alice.http, alice.origin.rpartition(":")[2])
    await other.log_in("alice", "a-secret")
    stale = await (await other.send("POST", "session/enroll", {})).json()
    assert "is wrong" in await answer(other, stale, code())
    assert (await other.log_in("alice", "a-secret")).ok
    factor = await enroll(alice)
    assert not await other.is_in()
    assert "is wrong" in await answer(other, stale, code(stale["secret"]))
    assert (await alice.send("POST", "session/enroll", {})).status == 409
    first, *others = factor["recovery_codes"]
    assert len({first, *others}) == 10
    assert await answer(alice, await challenge(alice), first) == ""
    assert "is wrong" in await answer(other, await challenge(other), first)
    assert (await alice.view(view="user"))["data"]["second_factor"]["recovery_codes"] == 9

    assert "error" not in await submit(admin, "user-factor-reset", 2)
    assert not await alice.is_in()
    assert (await alice.log_in("alice", "a-secret")).ok
    await enroll(alice)
    assert "is wrong" in await answer(other, await challenge(other), others[0])
    assert "error" not in await submit(alice, "user-factor-reset", 2)
    assert (await alice.log_in("alice", "a-secret")).ok


async def test_a_token_does_not_reach_an_enrolled_factor(alice, api):
    own = f"alice:{(await api(ALICE, 'user.login', 'alice', '', -1))[1]}"
    factor = await enroll(alice)
    for method, *parameters in (
        ("user.resetfactor", 2),
        ("user.enrollfactor", SECRET * 2, "0" * 64),
        ("user.checkcode", "123456"),
        ("user.spendcode", "123456"),
    ):
        is_done, text = await api(own, method, *parameters)
        assert (is_done, "web console" in text) == (False, True)
    assert (await api(own, "user.update", 2, IN_SUNSTONE, 0))[0]
    assert "is wrong" in await answer(alice, await challenge(alice), code(ahead=30))
    for session in (own, ADMIN):
        shown = (await api(session, "user.info", 2, True))[1] + (
            await api(session, "userpool.info")
        )[1]
        assert factor["secret"] not in shown
        assert "SECOND_FACTOR" not in shown


async def test_only_its_owner_sees_sunstones_secret(alice, one, api):
    own = f"alice:{(await api(ALICE, 'user.login', 'alice', '', -1))[1]}"
    await one("user.update", 2, f"{IN_SUNSTONE} TWO_FACTOR_AUTH_SECRET={SECRET}", 1)
    _, of_group = await api(own, "user.login", "alice", "", 600, 1)
    for session in (ADMIN, f"alice:{of_group}"):
        for call in (("user.info", 2), ("userpool.info",)):
            is_done, shown = await api(session, *call)
            assert is_done
            assert SECRET not in shown
    masked = 'TWO_FACTOR_AUTH_SECRET="****"'
    await one("user.update", 2, f"FIREEDGE=[{masked}, LANG=de] {masked}", 0)
    assert (await api(own, "user.info", -1))[1].count(SECRET) == 2
    await one("user.resetfactor", 2)
    assert SECRET not in (await api(own, "user.info", -1))[1]
    assert (await one("user.info", 2)).TEMPLATE["FIREEDGE"] == {"LANG": "de"}


@pytest.mark.parametrize(
    ("items", "status"),
    [
        ("""WEBAUTHN_CREDENTIALS="{'cs':[{'id':'a','pk':'b','cnt':0}]}" """, 403),
        ("TWO_FACTOR_AUTH_SECRET=0189", 403),
        ("""WEBAUTHN_CREDENTIALS="{'cs':[]}" """, 200),
        (f"TMP_TWO_FACTOR_AUTH_SECRET={SECRET}", 200),
        (f"WEBAUTHN_CREDENTIALS=x, TWO_FACTOR_AUTH_SECRET={SECRET}", 401),
    ],
)
async def test_a_factor_that_cannot_be_checked_is_not_skipped(alice, one, items, status):
    await one("user.update", 2, f"SUNSTONE=[{items}]", 1)
    assert (await alice.log_in("alice", "a-secret")).status == status
    await one("user.resetfactor", 2)
    assert (await alice.log_in("alice", "a-secret")).ok


async def test_a_groups_members_enroll_and_need_a_new_token(alice, admin, one, api):
    await one("user.allocate", "bob", "a-secret", "core", [1])
    staff = await one("group.allocate", "staff")
    await one("user.addgroup", 2, staff)
    _, old = await api(ALICE, "user.login", "alice", "", -1)
    sessions = [ALICE, f"alice:{old}", alice.ticket]
    assert all([(await api(it, "user.info", -1))[0] for it in sessions])
    assert "error" not in await submit(admin, "group-factor", staff, REQUIRE_SECOND_FACTOR="YES")
    assert not any([(await api(it, "user.info", -1))[0] for it in sessions])
    assert "in the web console" in (await api(ALICE, "user.login", "alice", "", -1))[1]
    assert (await api("bob:a-secret", "user.info", -1))[0]

    asked = await challenge(alice)
    assert asked["image"].startswith("data:image/svg+xml")
    assert await answer(alice, asked, code(asked["secret"])) == ""
    assert "error" not in await submit(alice, "user-token", TOKEN=TOKEN)
    assert (await api(f"alice:{TOKEN}", "user.login", "alice", TOKEN, 600))[0]
    assert (await api(f"alice:{TOKEN}", "user.info", -1))[0]
    assert not (await api(f"alice:{old}", "user.info", -1))[0]
    passwords = {"CURRENT": "a-secret", "PASSWORD": "new-word", "REPEATED": "new-word"}
    assert "error" not in await submit(alice, "user-password", 2, **passwords)

    await one("user.delgroup", 2, staff)
    assert not (await api("alice:new-word", "user.info", -1))[0]
    await one("user.resetfactor", 2)
    assert (await api("alice:new-word", "user.info", -1))[0]


async def test_oneadmin_and_services_keep_their_passwords(admin, one, api, database):
    await one("user.allocate", "ops", "a-secret", "core", [0])
    await one("user.allocate", "sunstone", "k" * 64, "server_cipher", [0])
    await one("group.update", 0, REQUIRE, 1)
    assert not (await api("ops:a-secret", "user.info", -1))[0]
    key = users.by_name(database, "sunstone").password
    token = seal_cipher_token(key, "sunstone:ops", int(time.time()) + 600)
    for session in (ADMIN, f"sunstone:ops:{token}"):
        assert (await api(session, "user.info", -1))[0]
    assert (await admin.log_in()).ok


async def test_oneadmin_gets_no_factor_that_its_password_would_get_around(admin, api, database):
    offered = await admin.send("POST", "session/enroll", {})
    assert offered.status == 403
    for text in (
        await offered.text(),
        (await api(admin.ticket, "user.enrollfactor", SECRET * 2, "0" * 64))[1],
        (await api(ADMIN, "user.update", 0, IN_SUNSTONE, 1))[1],
    ):
        assert "Create a user for yourself" in text
    assert not second_factors.has_one(users.by_name(database, "oneadmin"))


async def test_oneadmins_factor_from_an_earlier_release_locks_no_server_out(admin, api, database):
    enrolled = replace(users.by_name(database, "oneadmin"), factor=users.Factor(SECRET))
    database.apply(Change((enrolled.update(),)))
    assert (await api(ADMIN, "user.info", -1))[0]
    assert await answer(admin, await challenge(admin, "oneadmin", "opennebula"), code()) == ""


@pytest.mark.parametrize("is_sunstones", [False, True])
async def test_after_an_enrolment_only_tokens_open_the_api(alice, one, api, is_sunstones):
    _, token = await api(ALICE, "user.login", "alice", "", -1)
    await (one("user.update", 2, IN_SUNSTONE, 1) if is_sunstones else enroll(alice))
    for call in (("user.info", -1), ("user.login", "alice", "", -1)):
        is_done, text = await api(ALICE, *call)
        assert (is_done, "token-create --code" in text) == (False, True)
    login = {"Authorization": encode_basic_auth(*ALICE.split(":"))}
    login |= {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
    login |= {"Sec-WebSocket-Key": "A" * 22 + "=="}
    for path in (backups.PATH, f"{uploads.PATH}/0", f"{tunnels.PATH}/vm/0/vnc"):
        async with alice.http.get(f"{alice.origin}{path}", headers=login) as response:
            assert (response.status, "token-create" in await response.text()) == (401, True)
    alice.ticket = ALICE
    for verb, path in (("GET", "session"), ("PUT", "upload/0"), ("GET", "tunnel/vm/0/vnc")):
        assert (await alice.send(verb, path)).status == 401
    assert (await api(f"alice:{token}", "user.info", -1))[0]
    await one("user.resetfactor", 2)
    assert (await api(ALICE, "user.info", -1))[0]


@pytest.mark.parametrize(("has_console", "rule"), [(True, "A=1"), (False, REQUIRE)])
async def test_the_command_gets_a_token_for_a_code(
    *, alice, one, api, serve, tmp_path, monkeypatch, capsys, has_console, rule
):
    async def create(given):
        words = ["token-create", "--code", given, "--confirm"]
        await to_thread(exit_code, programs.load("oneuser"), "oneuser", words)
        return capsys.readouterr().err

    auth = tmp_path / "one_auth"
    auth.write_text(ALICE)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_AUTH", str(auth))
    monkeypatch.setenv("ONE_XMLRPC", f"{(await serve(enabled=has_console)).origin}/RPC2")
    await one("group.update", 1, rule, 1)
    assert "alice has no second factor" in await create("123456")
    await one("user.update", 2, IN_SUNSTONE, 1)
    assert "code is wrong" in await create("12345")
    assert auth.read_text() == ALICE
    assert await create(used := code()) == ""
    assert (await api(auth.read_text().strip(), "user.info", -1))[0]
    for login, refusal in ((ALICE, "has been used"), ("alice:wrong", "password is wrong")):
        auth.write_text(login)
        assert refusal in await create(used)


@pytest.mark.parametrize("text", ["REQUIRE_SECOND_FACTOR=always", "REQUIRE_SECOND_FACTORS=YES"])
async def test_a_mistyped_requirement_is_refused(api, text):
    is_done, error = await api(ADMIN, "group.update", 1, text, 1)
    assert (is_done, "REQUIRE_SECOND_FACTOR" in error) == (False, True)
