"""A user gets a token for the API from the console."""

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
