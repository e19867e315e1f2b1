"""Replaces the pictures of the console in docs/images, using a temporary demo zone and Chromium."""

import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Locator, Page, expect

from lab import browser, isolation
from tools import commands

_IMAGES = commands.ROOT / "docs/images"
_ONED = (sys.executable, "-m", "oned")
_SQUARE_DIALOGS = "dialog { border-radius: 0 !important }"
_TIMEOUT_MS = 120_000


def _save(area: Page | Locator, name: str) -> None:
    area.screenshot(path=_IMAGES / f"{name}.png", animations="disabled", style=_SQUARE_DIALOGS)
    commands.say(f"wrote docs/images/{name}.png")


def _take_pictures(page: Page, url: str) -> None:
    """Save each picture. ``page`` is logged in to the console at ``url`` as oneadmin."""

    def visit(route: str, text: str, height: int) -> None:
        """Open a route in a window of that height, and wait until it shows the text."""
        page.set_viewport_size({"width": 1280, "height": height})
        page.goto(f"{url}#/{route}")
        page.reload()
        page.locator("main[aria-busy=false]", has_text=text).wait_for()
        expect(page.locator("main")).not_to_contain_text("Loading…", timeout=_TIMEOUT_MS)

    visit("vms?sort=-cpu_used", "CPU use", 570)
    # The first samples arrive with the hosts' next monitoring.
    page.locator("td[data-label='CPU use'] small", has_not_text="0.00").nth(3).wait_for()
    for row in range(2):
        page.locator("tbody").get_by_role("checkbox").nth(row).check()
    _save(page, "console-vms")
    page.get_by_role("button", name="Migrate", exact=True).click()
    page.get_by_role("button", name="Migrate 2 VMs").wait_for()
    _save(page.get_by_role("dialog"), "console-migrate")
    visit("vms/new?template=0", "Result", 800)
    _save(page.get_by_text("Result", exact=True).locator(".."), "console-result")
    visit("overview", "Recent activity", 640)
    _save(page, "console")


def main() -> None:
    isolation.leave_network()
    with TemporaryDirectory() as folder:
        try:
            printed = commands.output(*_ONED, "demo", "--examples", "--dir", folder)
            (url,) = re.findall(r"http://\S+/console/", printed)
            with browser.chromium() as chromium:
                page = chromium.new_page(locale="en-GB", timezone_id="UTC")
                page.set_default_timeout(_TIMEOUT_MS)
                browser.log_in(page, url, Path(folder, "one_auth").read_text().strip())
                _take_pictures(page, url)
        finally:
            commands.answers(*_ONED, "zone", "down", "--dir", folder)


if __name__ == "__main__":
    main()
