"""Drives Sunstone as a user does. Its elements are named by their attribute ``data-cy``."""

import re
import time
from urllib.parse import urlsplit

from playwright.sync_api import Locator, Page, Request, expect

PATIENCE_MS = 120_000
"""FireEdge starts a Node process for each call."""

NEXT, ACCEPT = "stepper-next-button", "dg-accept-button"
SNAPSHOT_NAME = "snapshot-create-dialog-form-name"

_QUIET_MS = 400
_API = "/fireedge/api/"
_PLAIN = """*, *::before, *::after {
  animation: none !important; transition: none !important; backdrop-filter: none !important;
}"""
"""Without a GPU, these effects take most of a test's time."""
_NAVIGATE = """url => {
  history.pushState({}, "", url);
  dispatchEvent(new PopStateEvent("popstate", {state: {}}));
}"""
_NAMES = "all => all.map(each => each.dataset.cy)"


class Sunstone:
    """One user's browser tab.

    Attributes:
        faults: failed calls, script errors and requests to other sites.
    """

    def __init__(self, page: Page, url: str) -> None:
        self.page, self.url, self.faults = page, url, []
        self._open: set[Request] = set()
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", lambda error: self._fault(f"script error: {error.message}"))
        page.on("console", self._logged)
        page.on("request", self._requested)
        page.on("requestfinished", self._finished)
        page.on("requestfailed", self._closed)

    def _fault(self, text: str) -> None:
        self.faults.append(f"{text} (on {self.page.url.removeprefix(self.url)})")

    def _logged(self, message) -> None:
        """React catches the errors of a page's components, and only logs them."""
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            self._fault(f"script error: {message.text[:300]}")

    def _requested(self, request: Request) -> None:
        address = urlsplit(request.url)
        if address.scheme.startswith("http") and address.netloc != urlsplit(self.url).netloc:
            self._fault(f"other site: {request.url}")
        if address.path.startswith(_API):
            self._open.add(request)

    def _finished(self, request: Request) -> None:
        if request in self._open and (response := request.response()).status >= 400:
            path = request.url.partition(_API)[2]
            self._fault(f"{path}: {response.status} {response.text()[:400]}")
        self._closed(request)

    def _closed(self, request: Request) -> None:
        self._open.discard(request)

    def settle(self) -> None:
        """Wait until the page makes no more calls."""
        deadline, was_quiet = time.monotonic() + PATIENCE_MS / 1000, False
        while self._open or not was_quiet:
            assert time.monotonic() < deadline, [each.url for each in self._open]
            was_quiet = not self._open
            self.page.wait_for_timeout(_QUIET_MS)

    def log_in(self, session: str) -> None:
        user, _, password = session.partition(":")
        self.page.goto(self.url)
        self.page.add_style_tag(content=_PLAIN)
        self.fill("login-user", user)
        self.fill("login-token", password)
        self.faults.clear()  # Before the login, it asks who is logged in.
        self.click("login-button")
        self["main-layout"].wait_for()
        self.settle()

    def go(self, path: str) -> None:
        """Open a page as its menu does. A reload would take several seconds."""
        if self.page.url == self.url + path:  # Close the details that are open.
            self.go("/dashboard" if path == "/settings" else "/settings")
        self.page.evaluate(_NAVIGATE, self.url + path)
        self.settle()

    def select(self, path: str, text: str) -> None:
        """Open a list, and the details of the last object with a text."""
        self.go(path)
        self["main-layout"].get_by_text(text, exact=True).last.click()
        self.settle()

    def shows(self, name: str, text: str) -> None:
        expect(self[name]).to_contain_text(text, timeout=PATIENCE_MS)

    def names(self, pattern: str) -> list[str]:
        """The names on the page that match a regular expression."""
        found = self.page.locator("[data-cy]").evaluate_all(_NAMES)
        return [name for name in dict.fromkeys(found) if re.fullmatch(pattern, name)]

    def open_tabs(self) -> list[str]:
        tabs = self.names(r"tab-(?!content|accordion).*")
        self.click(*tabs)
        return tabs

    def __getitem__(self, name: str) -> Locator:
        return self.page.locator(f"[data-cy='{name}']").last

    def click(self, *names: str) -> None:
        for name in names:
            self[name].click()
            self.settle()

    def fill(self, name: str, text: object) -> None:
        self[name].fill(str(text))

    def choose(self, name: str, option: str) -> None:
        self[name].click()
        self.page.get_by_role("option", name=option, exact=True).click()
        self.settle()
