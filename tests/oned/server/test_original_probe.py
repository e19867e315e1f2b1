"""A restored zone recognises an original that is too old to serve ``/history``."""

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from oned.server import original_probe

REFUSAL = "[one.zone.raftstatus] User couldn't be authenticated, aborting call."


@pytest.mark.parametrize(
    ("text", "expected"), [(REFUSAL, {"history": None, "has_leader": True}), ("nginx", None)]
)
async def test_only_the_refusal_of_an_unknown_user_shows_a_zone(text, expected):
    async def refuse(_request):
        return web.Response(text=text)

    application = web.Application()
    application.router.add_post("/RPC2", refuse)
    async with TestServer(application, host="127.0.0.1") as server:
        assert await original_probe.ask(str(server.make_url("/RPC2"))) == expected
