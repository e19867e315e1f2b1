"""The Zone page while a server is impaired, kept as the leader, released and repaired."""

import asyncio
import shutil
from threading import Thread

import pytest
from playwright.sync_api import expect

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from oned.cli.client import Client
from oned.fitness.impairments import CLOCK

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(400),
    pytest.mark.skipif(shutil.which("cc") is None, reason="there is no C compiler (cc)"),
]


@pytest.fixture
def zone(tmp_path):
    """Playwright occupies this thread's event loop, so the zone's network runs in another."""
    loop, zone = asyncio.new_event_loop(), Zone(tmp_path)
    thread = Thread(target=loop.run_forever)
    thread.start()
    try:
        asyncio.run_coroutine_threadsafe(zone.found(3), loop).result()
        yield zone
    finally:
        asyncio.run_coroutine_threadsafe(zone.close(), loop).result()
        asyncio.run_coroutine_threadsafe(loop.shutdown_default_executor(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def test_an_impaired_leader_is_shown_and_released(zone, visit):
    endpoint = zone.endpoints()["server-1"]
    admin = visit(endpoint.replace("/RPC2", "/console/"), zone.session)
    admin.go("zone", "Servers")
    page, card = admin.page, admin.page.locator(".server[data-name='server-2']")
    expect(card).to_contain_text("Fit to lead")

    zone.machines["server-2"].suffer(Trouble(ahead_seconds=4000))
    expect(card).to_contain_text("Impaired")
    admin.sees("server-2 has a clock that is 67 minutes ahead", ".problems")
    admin.sees(CLOCK.remedy, ".problems")
    card.get_by_role("button").click()
    admin.sees("It will hand over again", "dialog")
    admin.button("Cancel").click()

    Client(endpoint, zone.session).call("one.zone.transferleader", 0, 2, "all")
    admin.sees("server-2 is impaired, but still leads: an administrator keeps it")
    expect(card).to_contain_text("Kept")
    admin.inspect("zone-impaired")
    card.get_by_role("button", name="Release").click()
    page.get_by_role("dialog").get_by_role("button", name="Release").click()
    expect(card).to_contain_text("Follower")
    expect(card).not_to_contain_text("Kept")

    zone.machines["server-2"].suffer(Trouble())
    expect(card).to_contain_text("Fit to lead")
