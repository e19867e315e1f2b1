"""A form has one request in flight, and outlasts a slow server, a frozen one and an upload."""

import signal

import pytest
from playwright.sync_api import expect

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

CHECKING = "Checking what this would do…"


def is_preview(request):
    return request.url.endswith("/form")


def test_a_slow_preview_is_awaited_and_ends_with_its_dialog(demo, visit):
    admin = visit(demo.url, demo.session)
    page = admin.page
    dialog = page.get_by_role("dialog")
    held = []
    admin.go("hosts", "Hosts")
    page.route("**/form", lambda route: held.append(route))  # noqa: PLW0108 - it takes no built-in

    admin.button("Add host").click()
    admin.sees(CHECKING, "dialog")
    page.wait_for_timeout(3500)
    assert len(held) == 1
    held.pop().continue_()

    admin.answer("Name", "a", dialog)
    admin.sees(CHECKING, "dialog")
    for name in ("ab", "abc"):
        admin.answer("Name", name, dialog)
        page.wait_for_timeout(400)
    assert len(held) == 1
    with page.expect_request(is_preview) as following:
        held.pop().continue_()
    assert following.value.post_data_json["values"] == {"NAME": "abc"}
    admin.inspect("dialog-checking")
    with page.expect_event("requestfailed", is_preview):
        admin.button("Cancel").click()

    admin.button("Add host").click()
    admin.sees(CHECKING, "dialog")
    admin.inspect("dialog-waiting")
    with page.expect_event("requestfailed", is_preview):
        admin.button("Cancel").click()
    requests = len(held)
    page.wait_for_timeout(2500)
    assert len(held) == requests
    expect(dialog).to_have_count(0)


def test_a_form_opens_although_its_server_freezes(demo, visit):
    admin = visit(demo.url, demo.session)
    # The servers share a port, so any of them may serve the page. Freeze that one, as the leader.
    admin.go("zone", "serves this page")
    own = admin.page.locator(".server", has_text="serves this page")
    if (leader := own.get_attribute("data-name")) != demo.leader():
        own.get_by_role("button").click()
        admin.page.get_by_role("dialog").get_by_role("button", name="Make leader").click()
    expect(admin.page.locator(".server.leader")).to_have_attribute("data-name", leader)
    admin.go("hosts", "Hosts")
    demo.send(signal.SIGSTOP, leader)
    try:
        admin.button("Add host").click()
        admin.sees("Hypervisor", "dialog")
    finally:
        demo.send(signal.SIGCONT, leader)


def test_create_vm_keeps_its_answers_while_an_iso_is_uploaded(demo, visit, tmp_path):
    (iso := tmp_path / "rescue.iso").write_bytes(bytes(4096))
    admin = visit(demo.url, demo.session)
    page = admin.page
    admin.go("vms/new?iso=any", "Upload an ISO")
    admin.answer("Name", "half-filled")
    with page.expect_file_chooser() as chooser:
        admin.button("Upload an ISO").click()
    chooser.value.set_files(iso)
    page.get_by_role("dialog").get_by_label("Datastore", exact=True).select_option("100")
    admin.button("Upload").click()
    chosen = page.get_by_label("ISO image", exact=True).locator("option:checked")
    expect(chosen).to_contain_text("rescue")
    expect(page.get_by_label("Name", exact=True)).to_have_value("half-filled")
