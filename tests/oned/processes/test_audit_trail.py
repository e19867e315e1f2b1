"""Three real servers, whose leader is killed while a client writes through a follower."""

import asyncio
import json
import re
from collections import Counter

import aiohttp
import pytest

from tests.oned.node.zone_with_api import Client
from tests.oned.processes.waiting import running, within

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

GENEROUS_SECONDS = 60.0
ADDRESS = "127.0.0.9"


async def test_each_change_is_stored_once_and_reaches_a_log(tmp_path):
    connector = aiohttp.TCPConnector(local_addr=(ADDRESS, 0))
    async with running(tmp_path, 3) as zone, aiohttp.ClientSession(connector=connector) as http:
        leader = await zone.leader()
        url = next(url for name, url in zone.endpoints().items() if name != leader)
        client, made = Client(http, url, session=zone.session), []

        async def write(count):
            while len(made) < count:
                outcome, oid = await client.call("one.document.allocate", "NAME=d", 1)
                made.extend([oid] * (outcome == "ok"))
                await asyncio.sleep(0.002)

        async def stored():
            outcome, page = await client.call("one.zone.audit")
            return [json.loads(it) for it in page.split("\n")[1:]] if outcome == "ok" else []

        def documents(records):
            found = [it for it in records if it["call"] == "one.document.allocate"]
            assert {it["address"] for it in found} <= {ADDRESS}
            return Counter(it["objects"][0]["id"] for it in found)

        async def is_complete():
            texts = [it.read_text() for it in tmp_path.rglob("*.log")]
            lines = re.findall(r'\{"id":.*"outcome":"success".*\n', "\n".join(texts))
            logged = [json.JSONDecoder().raw_decode(line)[0] for line in lines]
            is_logged = documents(logged).keys() >= set(made)
            return is_logged and any(it["call"] == "login" for it in await stored())

        await write(30)
        await asyncio.gather(write(60), zone.kill(leader))
        await Client(http, url, session="oneadmin:guess").call("one.system.version")
        await within(GENEROUS_SECONDS, is_complete)
        records = await stored()
        assert {documents(records)[oid] for oid in made} == {1}
        assert [it["address"] for it in records if it["call"] == "login"] == [ADDRESS]
