"""An administrator reads the manual, and follows its links."""

import pytest
from playwright.sync_api import expect

from oned.manual import pages

pytestmark = pytest.mark.integration


def test_links_lead_to_pages_and_sections(demo, visit):
    admin = visit(demo.url, demo.session)
    page = admin.page
    admin.go("overview", "Overview")
    page.get_by_role("button", name="Manual", exact=True).click()
    page.locator("article a[href$='page=how-to%2Ftls']").first.click()
    (_, title), *_, (anchor, heading) = pages.headings("how-to/tls").items()
    expect(page.locator("h1")).to_have_text(title)
    admin.inspect("manual")
    admin.go(f"manual?page=tls&section={anchor}", heading)
    expect(page.locator(f"[data-anchor='{anchor}']")).to_be_in_viewport()
    admin.go("manual?page=impairments", "disk_space")
    admin.inspect("manual-tables")
    admin.go("manual?page=development/tests", "No such page in the manual")


def test_advice_links_to_the_page_that_it_cites(demo, visit):
    admin = visit(demo.url, demo.session)
    admin.go("overview", "Overview")
    parts = admin.page.evaluate(
        """(remedy) => import("./pages/zone.js").then(({ advice }) =>
          [...advice(remedy).children].map((it) => [it.textContent, it.getAttribute("href")]))""",
        "Run 'oned pki renew', or see 'onezone manual tls#undo'.",
    )
    assert parts == [
        ["oned pki renew", None],
        ["the manual (tls)", "#/manual?page=tls&section=undo"],
    ]
