"""/metrics/cloud is closed unless it is opened on purpose, and limits its scrapes."""

import asyncio
from contextlib import asynccontextmanager

import aiohttp
import pytest

from oned.config import parse_config
from oned.telemetry import cloud_scrapes
from oned.telemetry.admin import AdminServer
from oned.telemetry.cloud_scrapes import SCRAPES_MAX, CloudScrapes
from oned.telemetry.metrics import Metrics
from oned.telemetry.series import Gauges

pytestmark = pytest.mark.integration

THINGS = Gauges((), {"things": "How many."})
PAGE = "# HELP things How many.\n# TYPE things gauge\nthings 3 5000\n"


async def three():
    return {THINGS: {"": (3,)}}


@asynccontextmanager
async def serving(items, collect=three):
    admin = AdminServer("127.0.0.1", 0, dict, Metrics(process=False), lambda: True)
    settings = parse_config(f"CLOUD_METRICS = [ {items} ]" if items else "").cloud_metrics
    admin.cloud = CloudScrapes(settings, collect, lambda: 5)
    await admin.start()

    async def get(authorization=None):
        url = f"http://127.0.0.1:{admin.port()}{cloud_scrapes.PATH}"
        headers = {"Authorization": authorization} if authorization else {}
        async with aiohttp.ClientSession() as session, session.get(url, headers=headers) as answer:
            return answer.status, await answer.text()

    try:
        yield get
    finally:
        await admin.stop()


@pytest.mark.parametrize(
    ("items", "status", "text"),
    [
        ("", 404, "set CLOUD_METRICS/ACCESS"),
        ("ACCESS = yes", 404, "are off"),
        ("ACCESS = OPEN", 200, PAGE),
        ("ACCESS = token", 503, "TOKEN_FILE is not set"),
        ("ACCESS = token, TOKENFILE = /a", 503, "TOKEN_FILE is not set"),
        ("ACCESS = token, TOKEN_FILE = relative", 503, "absolute path"),
    ],
)
async def test_no_mistake_in_the_settings_opens_them(items, status, text):
    async with serving(items) as get:
        answer = await get()
    assert answer[0] == status
    assert text in answer[1]


async def test_the_token_is_that_of_the_file_now(tmp_path):
    path = tmp_path / "token"
    async with serving(f"ACCESS = token, TOKEN_FILE = {path}") as get:
        assert "No such file" in (await get("Bearer a"))[1]
        for unusable in (" \n", "a" * 5000):
            path.write_text(unusable)
            assert (await get(f"Bearer {unusable.strip()}"))[0] == 503
        path.write_text("first\r\n")
        assert await get("Bearer first") == await get("bearer  first") == (200, PAGE)
        path.write_text("second")
        for wrong in (None, "Bearer", "Bearer first", "Bearer sec", "Basic second", "Bearer ü"):
            assert await get(wrong) == (401, '{"error": "the bearer token is missing or wrong"}')
        assert await get("Bearer second") == (200, PAGE)


async def test_one_scrape_too_many_is_refused_until_the_others_have_ended():
    release = asyncio.Event()

    async def slow():
        await release.wait()
        return await three()

    async with serving("ACCESS = open", slow) as get:
        scrapes = [asyncio.create_task(get()) for _ in range(SCRAPES_MAX + 1)]
        (refused,), waiting = await asyncio.wait(scrapes, return_when=asyncio.FIRST_COMPLETED)
        assert refused.result()[0] == 429
        release.set()
        assert await asyncio.gather(*waiting) == [(200, PAGE)] * SCRAPES_MAX
        assert await get() == (200, PAGE)


async def test_a_scrape_that_takes_too_long_fails_and_frees_its_place(monkeypatch):
    monkeypatch.setattr(cloud_scrapes, "SCRAPE_SECONDS", 0.01)
    async with serving("ACCESS = open", asyncio.Event().wait) as get:
        for _ in range(SCRAPES_MAX + 1):
            with pytest.raises(aiohttp.ClientConnectionError):
                await get()
