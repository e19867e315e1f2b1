"""The first page, the search for who did what, Flush's forecast, and Back in a dialog."""

from datetime import date, timedelta

import pytest
from playwright.sync_api import expect

from lab.cloudlab.cloud import settle
from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def follow(user, name, within="main"):
    user.page.locator(within).get_by_role("link", name=name, exact=True).first.click()


def test_the_first_page_says_whether_the_cloud_is_all_right(demo, visit):
    admin = visit(demo.url, demo.session)
    admin.has_state("Healthy")
    for text in ("of 24 cores", "of 48 GB", "Measured use"):
        admin.sees(text, "[data-key=Capacity]")
    demo.call("group.allocate", "support")
    admin.sees("support", "[data-key='Recent activity']")

    vm = demo.call("vm.allocate", "NAME=analytics CPU=1 MEMORY=99999999", False)
    admin.sees("analytics cannot be placed.Not enough memory", ".problems")
    admin.has_state("Healthy")  # A notice, as on the Zone page and in 'onezone check'.
    demo.call("zone.enable", 0, False)
    admin.sees("The zone is disabled", ".problems")
    admin.has_state("Degraded")
    admin.inspect("overview-warning")
    follow(admin, "Servers")
    admin.sees("Raft term")
    admin.has_state("Degraded")
    demo.call("zone.enable", 0, True)
    demo.call("vm.action", "terminate", vm)
    admin.has_state("Healthy")


def test_an_owner_finds_out_who_stopped_a_vm_and_why_a_task_failed(demo, visit):
    session = demo.add_tenant("maria")
    vm = demo.run_vm("shop", session)
    demo.call("vm.action", "poweroff", vm)
    settle(lambda: "<STATE>8<" not in demo.call("vm.info", vm))
    task = 'SCHED_ACTION=[ACTION=snapshot-create, ARGS="nightly", TIME=+1]'
    demo.call("vm.schedadd", vm, task, session=session)

    maria = visit(demo.url, session)
    maria.sees("shop has a scheduled action that is refused", ".problems")
    maria.inspect("overview-tenant")
    follow(maria, "VMs", "aside")
    follow(maria, "shop")
    maria.has_state("Powered off")
    follow(maria, "Activity")
    rows = maria.page.locator("[data-key=activity] tbody tr")
    expect(rows.filter(has_text="Power off")).to_contain_text("oneadmin")
    expect(rows.filter(has_text="Refused")).to_contain_text("while the state is “Powered off”")
    maria.inspect("vm-activity")
    assert words.of_page(maria.page) == []
    maria.answer("Up to", str(date.today() - timedelta(days=2)))  # noqa: DTZ011
    maria.sees("Nothing matches")
    maria.answer("Up to", str(date.today()))  # noqa: DTZ011
    maria.sees("oneadmin", "[data-key=activity]")
    assert [it for it in maria.received if "demo-vm" in it] == []

    admin = visit(demo.url, demo.session)
    follow(admin, "Operations", "aside")
    follow(admin, "Failed tasks")
    expect(admin.page.locator("tbody tr")).to_contain_text(["shop"])
    demo.call("vm.action", "terminate", vm)
    admin.button("All").click()
    admin.page.get_by_role("searchbox").fill("shop")
    expect(admin.page.locator("tbody")).not_to_contain_text("demo-vm")
    admin.sees("Terminate", "tbody")
    admin.inspect("activity")


def test_flush_says_beforehand_which_vm_cannot_move(demo, visit):
    host = demo.call("host.allocate", "spare", "dummy", "dummy", -1)
    demo.run_vm("pinned", more=f'SCHED_REQUIREMENTS="ID = {host}"')
    free = demo.call("vm.allocate", "NAME=free CPU=0.1 MEMORY=64", True)
    demo.call("vm.deploy", free, host)
    settle(lambda: "<LCM_STATE>3<" not in demo.call("vm.info", free))
    admin = visit(demo.url, demo.session)
    admin.go(f"hosts/{host}", "pinned")
    admin.button("Flush for maintenance").click()
    note = "pinned cannot move. No host meets the VM's placement requirements."
    expect(admin.page.locator("dialog .callout.info")).to_have_text([note])
    admin.page.get_by_role("dialog").get_by_role("button", name="Flush").click()
    admin.sees("1 of 2 VMs moved. pinned: No host meets", "#notices")
    rows = admin.page.locator("[data-key=maintenance] tbody tr")
    expect(rows).to_contain_text(["Cannot move yet", "Moved"])
    assert words.of_page(admin.page) == []
    admin.inspect("maintenance")

    admin.confirm("Enable")
    expect(rows).to_have_count(0)
    expect(admin.page.locator("[data-key=vms] tbody tr")).to_have_count(2)


def test_back_closes_a_dialog_and_is_never_pressed_in_vain(demo, visit):
    admin = visit(demo.url, demo.session)
    page, dialog, title = admin.page, admin.page.get_by_role("dialog"), admin.page.locator("h1")
    follow(admin, "Groups", "aside")
    admin.button("Add group").click()
    expect(dialog).to_be_visible()
    page.evaluate("history.back()")
    expect(dialog).to_have_count(0)
    expect(title).to_have_text("Groups")

    for _ in range(2):
        admin.button("Add group").click()
        admin.button("Cancel").click()
    admin.fill_in("Add group", {"Name": "staff"})
    expect(title).to_have_text("staff")
    for expected in ("Groups", "Overview"):
        page.evaluate("history.back()")
        expect(title).to_have_text(expected)
