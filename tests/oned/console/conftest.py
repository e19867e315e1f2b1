"""Servers with a console in front of one database, and users who are logged in."""

from dataclasses import replace

import aiohttp
import pytest

from oned.api.server import ApiServer
from oned.base.clock_and_rng import SYSTEM
from oned.config.console import ConsoleSettings
from oned.console.routes import Console
from oned.transactions.feed import Feed
from tests.oned.api.conftest import ONEADMIN, Client, config, database
from tests.oned.console.browser import Browser

__all__ = ["config", "database"]  # fixtures


@pytest.fixture
def clock():
    return {"ahead": 0}


@pytest.fixture
async def serve(database, config, clock, tmp_path):
    """Start another server of the same zone, and return a browser for it."""
    started, http = [], aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar())
    sources = replace(SYSTEM, wall=lambda: SYSTEM.wall() + clock["ahead"])

    async def start(key="k" * 32, **settings):
        file = tmp_path / f"key-{len(started)}"
        if key:
            file.write_text(key)
        changed = replace(config, console=ConsoleSettings(**settings))
        api = ApiServer(database, changed, sources=sources, keys=[file])
        started.append((api, Console(api, Feed(lambda _tables: None), dict)))
        await api.start()
        browser = Browser(http, api.port)
        browser.api = api
        return browser

    yield start
    await http.close()
    for api, console in started:
        console.stop()
        await api.stop()


@pytest.fixture
async def admin(serve):
    browser = await serve()
    await browser.log_in()
    return browser


@pytest.fixture
def one(admin):
    """A client of the same server: only one may decide changes."""
    return Client(int(admin.origin.rpartition(":")[2]), ONEADMIN)


@pytest.fixture
async def alice(admin, one):
    assert await one("user.allocate", "alice", "a-secret", "core", [1]) == 2
    browser = Browser(admin.http, admin.origin.rpartition(":")[2])
    await browser.log_in("alice", "a-secret")
    return browser


@pytest.fixture
async def vm(one):
    return await one("vm.allocate", "NAME=web CPU=1 MEMORY=64", False)
