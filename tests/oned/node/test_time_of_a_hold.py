"""How long a call takes while servers are frozen."""

import asyncio

import aiohttp
import pytest

from oned.base import constants
from oned.console.routes import Console
from oned.model.pools.encryption import AttributeCipher
from oned.transactions.feed import Feed
from oned.transactions.vault import Vault
from tests.oned.console.browser import Browser, submit
from tests.oned.node.zone_with_api import Client, running_zone_with_api

pytestmark = pytest.mark.usefixtures("virtual_time")

STATED_SECONDS = constants.HOLD_SECONDS
NOTICE_SECONDS = 2.5
"""A server notices that it has no leader after one or two election timeouts."""


@pytest.fixture
async def zone(tmp_path, monkeypatch, virtual_time):
    monkeypatch.setattr(constants, "HOLD_SECONDS", STATED_SECONDS)
    monkeypatch.setattr(Vault, "cipher", lambda _: AttributeCipher("k" * 32))
    async with running_zone_with_api(tmp_path) as zone:
        yield zone


def freeze(zone, *names):
    """Let these servers answer no call, and exchange no frame with the others."""
    for name, node in zone.nodes.items():
        receive = node.peer_events.frame_received

        def filtered(link, frame, name=name, receive=receive):
            if name not in names and link.name not in names:
                receive(link, frame)

        node.peer_events.frame_received = filtered
    for name in names:
        zone.apis[name].internals.dispatcher.answer = lambda _envelope: asyncio.Event().wait()


async def timed(work):
    now = asyncio.get_running_loop().time
    started = now()
    return await work, now() - started


@pytest.mark.parametrize("survivor", ["server-0", "server-1"], ids=["leader", "follower"])
async def test_without_a_quorum_the_outcome_is_unknown_after_the_stated_time(zone, survivor):
    async with aiohttp.ClientSession() as http:
        client = Client(http, zone.url(survivor))
        assert (await client.call("one.group.allocate", "first"))[0] == "ok"
        freeze(zone, *zone.nodes.keys() - {survivor})
        allocation = client.call("one.group.allocate", "lab", headers={"Idempotency-Key": "k"})
        (outcome, _), seconds = await timed(allocation)
    assert outcome == "unknown"
    assert STATED_SECONDS <= seconds < STATED_SECONDS + NOTICE_SECONDS


@pytest.mark.parametrize("has_quorum", [True, False])
async def test_a_form_at_a_follower_of_a_frozen_leader(zone, has_quorum):
    console = Console(zone.apis["server-1"], Feed(lambda _: None), dict)
    async with aiohttp.ClientSession() as http:
        browser = Browser(http, zone.api_ports["server-1"])
        assert (await browser.log_in(password="secret")).ok
        freeze(zone, "server-0", *(() if has_quorum else ("server-2",)))
        result, seconds = await timed(submit(browser, "group-create", NAME="lab"))
    console.stop()
    assert ("id" in result) == has_quorum, result
    assert seconds < (0 if has_quorum else STATED_SECONDS) + 2 * NOTICE_SECONDS
