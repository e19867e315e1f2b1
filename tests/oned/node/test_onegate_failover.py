"""A guest's update through a follower, while the leader dies."""

import asyncio

import aiohttp
import pytest
from lxml import etree

from oned.api.channels.onegate.messages import UPDATE_VM
from oned.model.pools.encryption import AttributeCipher
from oned.resources.hooks.queue import QUEUE
from tests.oned.node.zone_of_nodes import Zone
from tests.oned.node.zone_with_api import Client, running_zone_with_api

pytestmark = pytest.mark.usefixtures("virtual_time")

LEADER, FOLLOWER = "server-0", "server-1"


@pytest.mark.parametrize("commits", [False, True])
async def test_an_update_takes_effect_once_with_its_hook(tmp_path, commits):
    """It deletes an attribute, so a second run would fail."""
    async with (
        running_zone_with_api(tmp_path, has_onegate=True) as zone,
        aiohttp.ClientSession() as http,
    ):

        async def one(method, *arguments):
            outcome, value = await Client(http, zone.url(FOLLOWER)).call(method, *arguments)
            assert outcome == "ok", value
            return value

        async def read(method, path):
            return etree.fromstring(await one(method, 0)).findtext(path)

        await one("one.vm.allocate", "CPU=1 MEMORY=64 CONTEXT=[TOKEN=YES] BUSY=YES", True)
        await one("one.hook.allocate", "NAME=h TYPE=api CALL=one.vm.update COMMAND=notify")
        cipher = AttributeCipher(await read("one.user.info", "TEMPLATE/TOKEN_PASSWORD"))
        token = cipher.seal(f"0:{await read('one.vm.info', 'STIME')}")

        peer_calls = zone.apis[LEADER].peer_calls
        handle, arrived = peer_calls._handlers[UPDATE_VM.name], asyncio.Event()

        async def never_answer(request, address):
            if commits:
                await handle(request, address)
            arrived.set()
            await asyncio.Future()

        async def update():
            headers = {"X-ONEGATE-VMID": "0", "X-ONEGATE-TOKEN": token}
            url = f"{zone.onegates[FOLLOWER]}/vm?type=2"
            async with http.put(url, data="BUSY", headers=headers) as reply:
                return reply.status, await reply.text()

        peer_calls.serve(UPDATE_VM, never_answer)
        waiting = asyncio.create_task(update())
        await arrived.wait()
        await Zone.stop(zone, LEADER)  # without a transfer
        await zone.apis.pop(LEADER).stop()

        assert await waiting == (200, "")
        assert await read("one.vm.info", "USER_TEMPLATE/BUSY") is None
        assert QUEUE.count(zone.nodes[FOLLOWER].reader) == 1
