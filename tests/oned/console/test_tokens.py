"""A user creates, lists and revokes tokens for the API in the console."""

import time

from tests.oned.api.conftest import Client
from tests.oned.console.browser import describe, submit

TOKEN = "0123456789abcdef" * 4


async def test_a_token_works_until_it_is_deleted(alice, one):
    assert "refusal" not in await describe(alice, "user-token")
    assert "error" not in await submit(alice, "user-token", TOKEN=TOKEN, VALID_PERIOD="3600")
    client = Client(int(alice.origin.rpartition(":")[2]), f"alice:{TOKEN}")
    (token,) = (await client("user.info", -1)).LOGIN_TOKEN
    assert 3500 < token.EXPIRATION_TIME - time.time() <= 3600
    assert "error" not in await submit(alice, "user-tokens-delete")
    assert not (await one("user.info", 2)).LOGIN_TOKEN


async def test_a_weak_token_and_a_period_that_deletes_are_refused(alice, one):
    assert (await submit(alice, "user-token", TOKEN="short"))["field"] == "TOKEN"
    assert "error" in await submit(alice, "user-token", TOKEN=TOKEN, VALID_PERIOD="0")
    assert not (await one("user.info", 2)).LOGIN_TOKEN


async def log_in(browser, name, *parameters):
    """Call ``one.user.login`` as the user ``name``, on the browser's server."""
    client = Client(int(browser.origin.rpartition(":")[2]), f"{name}:a-secret")
    await client("user.login", name, *parameters)


async def tokens_of(browser, uid=-1):
    return (await browser.view(view="user", id=uid))["data"]["tokens"]


async def test_tokens_are_listed_without_their_secrets_and_revoked_singly(admin, alice):
    await log_in(alice, "alice", TOKEN, 3600, -1)
    await log_in(alice, "alice", "short-token", -1, 1)
    long, short = listed = await tokens_of(alice)
    assert listed == await tokens_of(admin, 2)
    assert (long["start"], long["gid"]) == (TOKEN[:7], None)
    assert (short["start"], short["expires"], short["group_name"]) == ("", None, "users")
    shown = [await describe(alice, "user-token-revoke", 2, it["id"]) for it in listed]
    shown.append(await submit(alice, "user-token-revoke", 2, short["id"]))
    assert await tokens_of(alice) == [long]
    shown.append(await submit(admin, "user-token-revoke", 2, long["id"]))
    assert await tokens_of(alice) == []
    assert not any(word in str([listed, shown]) for word in (TOKEN[:8], "short", "'refusal'"))


async def test_a_token_that_was_replaced_is_not_revoked(alice):
    await log_in(alice, "alice", TOKEN, -1, -1)
    (shown,) = await tokens_of(alice)
    await log_in(alice, "alice", TOKEN, 0, -1)
    await log_in(alice, "alice", TOKEN, -1, -1)
    assert "meanwhile" in (await submit(alice, "user-token-revoke", 2, shown["id"]))["error"]
    assert len(await tokens_of(alice)) == 1


async def test_only_those_who_manage_a_user_see_and_revoke_their_tokens(admin, alice, one):
    bob = await one("user.allocate", "bob", "a-secret", "core", [1])
    await log_in(alice, "bob", TOKEN, -1, -1)
    await one("acl.addrule", f"{1 << 32 | 2:x}", f"{1 << 40 | 1 << 32 | bob:x}", "1")
    (token,) = await tokens_of(admin, bob)
    assert await tokens_of(alice, bob) is None
    for form in ("user-token-revoke", "user-tokens-delete"):
        assert "error" in await submit(alice, form, bob, token["id"])
    await one("group.addadmin", 1, 2)
    assert await tokens_of(alice, bob) == [token | {"start": ""}]
    assert "error" not in await submit(alice, "user-token-revoke", bob, token["id"])
    assert await tokens_of(admin, bob) == []
