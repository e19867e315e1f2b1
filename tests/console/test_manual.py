"""An administrator reads the manual, searches it, and follows its links."""

import pytest
from playwright.sync_api import expect

from lab.history import ROOT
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


def test_pictures_linked_files_and_the_search(demo, visit):
    admin = visit(demo.url, demo.session)
    page = admin.page
    for name, count in (("failure-modes", 1), ("how-to/console", 4)):
        admin.go(f"manual?page={name}", pages.title(pages.find(name)))
        expect(page.locator("article img")).to_have_count(count)
        for picture in page.locator("article img").all():
            assert picture.evaluate("(it) => it.decode().then(() => it.naturalWidth)") > 0
    admin.inspect("manual-pictures")

    page.get_by_role("link", name="add an Ingress").click()
    expect(page.locator("h1")).to_have_text("examples/console.yaml")
    admin.sees("kind: OneZone", "article pre")
    with page.expect_download() as download:
        page.get_by_role("link", name="Download").click()
    assert download.value.suggested_filename == "console.yaml"
    assert download.value.path().read_text() == (ROOT / "examples/console.yaml").read_text()

    box, first = page.get_by_label("Search the manual"), page.locator("article a").first
    box.press_sequentially("node")
    expect(first).to_have_text(pages.title("how-to/add-a-host"))
    expect(box).to_be_focused()
    admin.inspect("manual-search")
    box.fill("xyzzy")
    admin.sees("No page has all of these words")
    box.fill("split brain")
    expect(first).to_have_text(pages.title("how-to/failover"))
    first.click()
    admin.sees("causes no split brain")
    page.go_back()
    expect(page.locator("h1")).to_have_text("Search results")
    expect(box).to_have_value("split brain")
