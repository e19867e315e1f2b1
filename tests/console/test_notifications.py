"""The Zone page adds, tests and removes a receiver, and never shows its URL."""

from http import HTTPStatus

import pytest
from playwright.sync_api import expect

from lab.receivers import SECRET, Webhook

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def test_the_life_of_a_receiver(demo, visit):
    admin = visit(demo.url, demo.session)
    dialog = admin.page.get_by_role("dialog")
    admin.go("zone", "Nobody is told of problems")
    with Webhook() as hook:
        hook.status = HTTPStatus.NOT_FOUND
        admin.button("Add receiver").click()
        admin.answer("Name", "chat", dialog)
        admin.answer("URL", hook.url, dialog)
        dialog.get_by_role("button", name="Add receiver").click()
        admin.sees("HTTP status 404", "dialog")
        hook.status = HTTPStatus.OK
        dialog.get_by_role("button", name="Add receiver").click()
        expect(dialog).to_have_count(0)
        admin.sees("Working")
        admin.button("Test chat").click()
        dialog.get_by_role("button", name="Send a test").click()
        expect(dialog).to_have_count(0)
        assert [each.title.endswith("Test") for each in hook.messages] == [True, True]
    admin.button("Remove chat").click()
    dialog.get_by_role("button", name="Remove receiver").click()
    admin.sees("Nobody is told of problems")
    assert SECRET not in "".join(admin.received)
