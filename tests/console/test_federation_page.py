"""The Zone page lists the zones of a federation, and leads to their consoles."""

import pytest
from playwright.sync_api import expect

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def test_each_zone_shows_its_role_and_links_to_the_other(demo, visit):
    demo.python("-m", "oned", "demo", "--zones", "2", "--dir", str(demo.directory))
    master = visit(demo.url, demo.session)
    master.go("zone", "Federation")
    row = master.page.get_by_role("row").filter(has_text="zone-2")
    expect(row.locator("[data-label=Role]")).to_have_text("Slave")
    expect(row.locator("[data-label=Lag]")).to_have_text("0")
    master.inspect("federation")

    url = row.get_by_role("link", name="Switch to zone-2").get_attribute("href")
    slave = visit(url, demo.session)
    slave.go("zone", "Federation")
    expect(slave.page.get_by_role("link", name="Switch to OpenNebula")).to_have_attribute(
        "href", demo.url
    )
