"""Debian's Chromium, driven by Playwright. It can resolve no name, so it reaches loopback only."""

import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]
from playwright.sync_api import Browser, Page, sync_playwright

_OFFLINE = (
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
)
_VIOLATIONS = "axe.run({ resultTypes: ['violations'] }).then((found) => found.violations)"
_NO_NAMES = "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"


def executable() -> str | None:
    return shutil.which("chromium") or shutil.which("chromium-browser")


@contextmanager
def chromium(hosts: Mapping[str, str] | None = None) -> Iterator[Browser]:
    """Start a browser. ``hosts`` gives names to addresses of the lab."""
    rules = [f"MAP {name} {address}" for name, address in (hosts or {}).items()]
    arguments = (*_OFFLINE, f"--host-resolver-rules={', '.join([*rules, _NO_NAMES])}")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=executable(), args=arguments)
        try:
            yield browser
        finally:
            browser.close()


def log_in(page: Page, url: str, session: str) -> None:
    """Open the console at ``url``, and log in with ``user:password``."""
    user, _, password = session.partition(":")
    page.goto(url)
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.keyboard.press("Enter")
    page.get_by_role("button", name="Log out").wait_for()


def accessibility_problems(page: Page) -> list[str]:
    """What axe-core finds serious or critical on the page as it is now."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(Axe().axe_script)
    return [
        f"{violation['id']}: {node['html'][:200]} {node['failureSummary']}"
        for violation in page.evaluate(_VIOLATIONS)
        if violation["impact"] in {"serious", "critical"}
        for node in violation["nodes"]
    ]
