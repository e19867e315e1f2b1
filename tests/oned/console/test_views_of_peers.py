"""A follower's console gets the progress of operations from the leader."""

import aiohttp
import pytest
from lxml import etree

from oned.console.routes import Console
from oned.model.observed import Progress
from oned.model.pools.encryption import AttributeCipher
from oned.transactions.feed import Feed
from oned.transactions.vault import Vault
from tests.oned.console.browser import Browser
from tests.oned.node.zone_with_api import Client, running_zone_with_api

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_a_follower_shows_progress_that_only_the_leader_has(tmp_path, monkeypatch):
    monkeypatch.setattr(Vault, "cipher", lambda _: AttributeCipher("k" * 32))
    async with running_zone_with_api(tmp_path, servers=2) as zone, aiohttp.ClientSession() as http:
        consoles = [Console(api, Feed(lambda _: None), dict) for api in zone.apis.values()]
        client = Client(http, zone.url("server-0"))
        for call in (
            ("one.host.allocate", "host", "dummy", "dummy", -1),
            ("one.vm.allocate", "CPU=1 MEMORY=64", True),
            ("one.vm.deploy", 0, 0, False, -1),
            ("one.vm.operations", 0),
        ):
            outcome, answer = await client.call(*call)
            assert outcome == "ok", answer
        order_id = etree.fromstring(answer).findtext(".//ORDER/ID")
        observed = zone.apis["server-0"].internals.services.observed
        observed.orders[order_id] = Progress(attempts=1, output="42%")

        browser = Browser(http, zone.api_ports["server-1"])
        login = await browser.log_in(password="secret")
        assert login.ok, await login.text()
        (row,) = (await browser.view(view="operations"))["data"]["rows"]
        assert row["percent"] == 42
        for console in consoles:
            console.stop()
