"""Calls that all change the same rows are decided about once each."""

import asyncio

import aiohttp
import pytest

from oned.transactions.changes import Changes
from tests.oned.node.zone_with_api import Client, running_zone_with_api

pytestmark = pytest.mark.integration

CLIENTS, CALLS = 12, 10


@pytest.mark.parametrize("users", [1, 3])
async def test_calls_under_one_group_quota_are_not_decided_repeatedly(tmp_path, monkeypatch, users):
    decide, decisions = Changes._decide, []

    def counted(self, method, *arguments, **options):
        decisions.append(method.name)
        return decide(self, method, *arguments, **options)

    async def allocate(client):
        for _ in range(CALLS):
            outcome, answer = await client.call("one.vm.allocate", "CPU=1 MEMORY=1", True)
            assert outcome == "ok", answer

    monkeypatch.setattr(Changes, "_decide", counted)
    async with running_zone_with_api(tmp_path, servers=1) as zone, aiohttp.ClientSession() as http:
        await zone.leader()
        url = zone.url("server-0")
        for number in range(users):
            await Client(http, url).call("one.user.allocate", f"u{number}", "password", "core")
        clients = [Client(http, url, session=f"u{n % users}:password") for n in range(CLIENTS)]
        await asyncio.gather(*map(allocate, clients))
        _, group = await Client(http, url).call("one.group.info", 1)
    assert f"<VMS_USED><![CDATA[{CLIENTS * CALLS}]]>" in group
    assert decisions.count("one.vm.allocate") <= 1.5 * CLIENTS * CALLS
