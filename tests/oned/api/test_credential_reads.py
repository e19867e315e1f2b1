"""Who sees a user's credentials, and which reads the audit trail records."""

from dataclasses import replace

import pytest
from lxml import etree

from oned.model.access.callers import SERVER
from oned.model.audit import rates, reads
from tests.oned.api.audit_trail import ADMIN, ANN, logged, trail  # noqa: F401

# ruff: noqa: F811  # fixtures


@pytest.mark.parametrize("call", [("user.info", 1), ("user.info", 2), ("userpool.info",)])
async def test_polling_leaves_one_record_for_each_reader_and_secret(trail, logged, call):
    await trail.call("user.allocate", "eve", "a-secret", "core", [0])

    async def readers():
        logged()
        for who in (ADMIN, "eve:a-secret") * 2:
            await trail.call(*call, who=who)
        return [(record["user"], record["call"]) for record in logged()]

    both = [("oneadmin", f"one.{call[0]}"), ("eve", f"one.{call[0]}")]
    assert await readers() == both
    assert await readers() == []
    await trail.call("user.passwd", 1, "a" * 64)
    await trail.call("user.update", 2, f"TOKEN_PASSWORD={'b' * 64}", 1)
    assert await readers() == both


async def test_the_rate_limit_hides_no_read_of_credentials(trail, logged, monkeypatch):
    monkeypatch.setattr(rates, "NOTES_EACH", 1)
    for uid in (3, 2, 1):
        await trail.call("user.info", uid)
    assert [record["objects"][0]["id"] for record in logged()] == [3, 2, 1]


def test_a_read_is_recorded_again_later_or_from_another_address():
    recorded = reads.RecordedReads()
    times = (0, reads.REPEAT_SECONDS - 1, reads.REPEAT_SECONDS)
    assert [recorded.add(SERVER, "info", "key", now) for now in times] == [True, False, True]
    assert recorded.add(replace(SERVER, address="127.0.0.2"), "info", "key", times[-1])


@pytest.mark.parametrize("login", [ANN, ADMIN])
async def test_a_token_can_delete_longer_lived_tokens_but_not_read_them(trail, login):
    name = login.partition(":")[0]
    minute, hour, day, endless, chosen = [
        await trail.call("user.login", name, text, seconds, who=login)
        for text, seconds in (("", 60), ("", 3600), ("", 86400), ("", -1), ("<my own>", -1))
    ]

    async def seen(who, *call):
        answer = etree.fromstring(await trail.call(*call, who=who))
        return {token.text for token in answer.iter("TOKEN")}

    session = f"{name}:{hour}"
    masked = f"{day[:7]}****"
    for call in (("user.info", -1), ("userpool.info",)):
        assert await seen(session, *call) == {minute, hour, masked, f"{endless[:7]}****", None}
        for who in (login, f"{name}:{endless}"):
            assert await seen(who, *call) == {minute, hour, day, endless, chosen}
    await trail.call("user.login", name, masked, 60, who=session, succeeds=False)
    await trail.call("user.info", -1, who=f"{name}:{masked}", succeeds=False)
    assert await trail.call("user.login", name, masked, 0, who=session) == masked
    assert await seen(login, "user.info", -1) == {minute, hour, endless, chosen}
