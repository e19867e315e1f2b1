"""Drives the console as a user does, and checks what every page must fulfil."""

import os
import re
from pathlib import Path

from playwright.sync_api import Locator, Page, expect

from lab import browser

PATIENCE_MS = 60_000
_WIDTHS = {"wide": 1280, "narrow": 390}


class Visit:
    """One user's browser tab.

    Attributes:
        faults: uncaught errors, violations of the page's policy, and requests to other sites.
        received: all live updates.
    """

    def __init__(self, page: Page, url: str) -> None:
        self.page, self.url, self.faults, self.received = page, url, [], []
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", lambda error: self.faults.append(error.stack or error.message))
        page.on("dialog", lambda dialog: (self.faults.append(dialog.message), dialog.dismiss()))
        page.on("console", self._logged)
        page.on("request", self._requested)
        page.on("websocket", lambda it: it.on("framereceived", self._received))

    def _logged(self, message) -> None:
        if "Content Security Policy" in message.text or "Trusted" in message.text:
            self.faults.append(message.text)

    def _requested(self, request) -> None:
        if not request.url.startswith((self.url, "data:")):
            self.faults.append(request.url)

    def _received(self, message) -> None:
        if isinstance(message, str):
            self.received.append(message)

    def go(self, path: str, text: str) -> None:
        self.page.goto(f"{self.url}#/{path}")
        self.sees(text)

    def list_paths(self, objects: dict[str, int]) -> list[str]:
        """Return a path for each of the console's routes, with the IDs of ``scenery.build``."""
        routes = self.page.evaluate("import('./routes.js').then((it) => Object.keys(it.PAGES))")
        return [
            route.replace(":", str(objects[route.partition("/")[0]])) if ":" in route else route
            for route in routes
        ]

    def open_page(self, path: str) -> None:
        """Go to a page, and wait until it has loaded its data."""
        self.page.goto(f"{self.url}#/{path}")
        main = self.page.locator(f"main[data-key='{path.partition('?')[0]}']")
        expect(main).to_have_attribute("aria-busy", "false")
        expect(main).not_to_contain_text("Loading…")
        expect(main.locator("h1")).to_be_visible()

    def sees(self, text: str, within: str = "main") -> None:
        expect(self.page.locator(within)).to_contain_text(text)

    def has_state(self, state: str) -> None:
        expect(self.page.locator(".title .badge").first).to_have_text(state)

    def button(self, name: str) -> Locator:
        return self.page.get_by_role("button", name=name, exact=True)

    def confirm(self, name: str) -> None:
        """Press a button, and the one of the same name in its dialog."""
        self.button(name).click()
        self.page.get_by_role("dialog").get_by_role("button", name=name).click()

    def fill_in(self, name: str, fields: dict[str, str] | None = None, opener: str = "") -> None:
        """Open a dialog, answer its fields by their labels, and wait until it is accepted."""
        self.button(opener or name).click()
        dialog = self.page.get_by_role("dialog")
        for label, value in (fields or {}).items():
            self.answer(label, value, dialog)
        dialog.get_by_role("button", name=name, exact=True).click()
        expect(dialog).to_have_count(0)

    def answer(self, label: str, value: str, within: Locator | None = None) -> None:
        """Type into a field, tick it with YES, or choose the option that begins with the value."""
        field = (within or self.page.locator("main")).get_by_label(label, exact=True)
        kind = field.evaluate("it => it.type")
        if kind == "select-one":
            option = field.locator("option", has_text=re.compile(f"^{re.escape(value)}"))
            field.select_option(option.first.evaluate("it => it.value"))
        elif kind == "checkbox":
            field.set_checked(value == "YES")
        else:
            field.fill(value)

    def inspect(self, name: str) -> None:
        """Check the page wide and narrow, light and dark. ONEZONE_SCREENSHOTS keeps pictures."""
        page, problems = self.page, []
        looks = [("wide", "light"), ("narrow", "dark")]
        folder = os.environ.get("ONEZONE_SCREENSHOTS")
        for size, scheme in looks + [("wide", "dark"), ("narrow", "light")] * bool(folder):
            page.set_viewport_size({"width": _WIDTHS[size], "height": 800})
            page.emulate_media(color_scheme=scheme)
            expect(page.locator("html")).to_have_attribute("data-theme", scheme)
            if folder:
                page.screenshot(path=Path(folder, f"{size}-{scheme}-{name}.png"), full_page=True)
            if (size, scheme) in looks:  # Each run of axe-core takes a second.
                problems += browser.accessibility_problems(page)
            if page.evaluate("document.documentElement.scrollWidth > innerWidth"):
                problems.append(f"the {size} page scrolls sideways")
        page.set_viewport_size({"width": _WIDTHS["wide"], "height": 800})
        self.faults += [f"{name}: {problem}" for problem in problems]
