"""Repeated previews and submits do not multiply the server's work."""

import asyncio
from types import SimpleNamespace

import pytest

from oned.console.forms import hosts
from tests.oned.console.browser import describe, new_key, submit


@pytest.fixture
def slow(monkeypatch):
    """Make the preview and the follow-up of Disable wait for ``may_end``."""
    work = SimpleNamespace(begun=asyncio.Queue(), ended=asyncio.Queue(), may_end=asyncio.Event())

    async def wait(*_arguments):
        work.begun.put_nowait(None)
        try:
            await work.may_end.wait()
        finally:
            work.ended.put_nowait(None)
        return ["Slow."]

    monkeypatch.setattr(hosts.Disable, "forecast", wait)
    monkeypatch.setattr(hosts.Disable, "follow_up", wait)
    return work


async def test_a_user_has_eight_previews_at_a_time(admin, alice, one, slow):
    host = await one("host.allocate", "home", "dummy", "dummy", -1)
    previews = [asyncio.create_task(describe(admin, "host-disable", host)) for _ in range(8)]
    for _ in previews:
        await slow.begun.get()
    body = {"form": "host-enable", "id": host}
    refused = await admin.send("POST", "form", body)
    assert refused.status == 503
    assert "allows 8 for each user" in (await refused.json())["error"]
    assert (await alice.send("POST", "form", body)).status == 200
    assert (await submit(admin, "host-enable", host))["id"] == host

    previews.pop().cancel()
    await slow.ended.get()
    assert (await admin.send("POST", "form", body)).status == 200
    slow.may_end.set()
    assert [answer["notes"] for answer in await asyncio.gather(*previews)] == [["Slow."]] * 7


async def test_a_repeat_waits_for_the_submit_that_still_runs(admin, one, slow):
    host = await one("host.allocate", "home", "dummy", "dummy", -1)
    key = new_key()
    watched = admin.api.internals.services.disconnects._tasks

    def send(attempt):
        sent = {"key": key, "attempt": attempt}
        return asyncio.create_task(submit(admin, "host-disable", host, sent=sent))

    async def wait_for_repeats(count):
        async with asyncio.timeout(10):
            while len(watched) != count:
                await asyncio.sleep(0.01)

    first = send("first")
    await slow.begun.get()
    first.cancel()
    abandoned = send("repeat")
    awaited = send("inquiry")
    await wait_for_repeats(2)
    abandoned.cancel()
    await wait_for_repeats(1)
    slow.may_end.set()
    assert (await awaited)["notes"] == ["Slow."]
    assert slow.begun.empty()
