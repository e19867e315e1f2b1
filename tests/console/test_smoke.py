"""An administrator logs in and opens every page in the console's routes. CI runs this."""

import re

import pytest
from playwright.sync_api import expect

from lab import browser, marketsite
from tests.console import scenery
from tests.console.visit import Visit

pytestmark = pytest.mark.integration

_QUERIES = {"runbook": "?name=OneZoneProblem"}
"""For the pages that show nothing without a parameter."""


def test_every_page_opens(chromium, demo):
    with marketsite.running() as site, chromium.new_context() as profile:
        objects = scenery.build(demo, site)
        admin = Visit(profile.new_page(), demo.url)
        try:
            browser.log_in(admin.page, demo.url, demo.session)
            # Before the login, requests fail with 401. Reload, so that all files are watched too.
            _record_failures(admin)
            admin.page.reload()
            paths = admin.list_paths(objects)
            assert "overview" in paths
            for path in paths:
                _check_page(admin, path)
        finally:  # A script error explains more than the timeout that follows it.
            assert admin.faults == []


def _record_failures(admin):
    """Add failed requests, and errors in the browser's log, to the visit's faults."""

    def on_response(response):
        if response.status >= 400:
            admin.faults.append(f"{response.url}: {response.status}")

    def on_failure(request):
        if request.failure != "net::ERR_ABORTED":  # The page has cancelled it, or was left.
            admin.faults.append(f"{request.url}: {request.failure}")

    def on_message(message):
        if message.type == "error":
            admin.faults.append(message.text)

    admin.page.on("response", on_response)
    admin.page.on("console", on_message)
    admin.page.on("requestfailed", on_failure)


def _check_page(admin, path):
    """Open a page. It must show more than its heading, and none of its queries may fail."""
    admin.open_page(path + _QUERIES.get(path, ""))
    assert admin.page.locator("h1").inner_text() not in ("Not available", "No such page"), path
    content = admin.page.locator("main > :not(.banner, .tabs, :has(h1))")
    expect(content.filter(has_text=re.compile(r"\w")).first, f"{path} is empty").to_be_visible()
    answers = admin.page.evaluate("import('./connection.js').then(({ live }) => live.answers)")
    assert [answer for answer in answers.values() if answer and "error" in answer] == [], path
