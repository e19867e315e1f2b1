"""Every page and action in Chromium, served from the wheel; tenants; names that look like HTML."""

import pytest
from playwright.sync_api import expect

from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

HTML = "<img src=x onerror=alert(1)><script>alert(2)</script>"


def test_the_servers_run_from_the_wheel(demo, installation):
    assert demo.python("-c", "import oned; print(oned.__file__)").startswith(str(installation))


def test_the_pages_show_the_zone(demo, visit):
    pending = demo.call("vm.allocate", "NAME=analytics CPU=1 MEMORY=99999999", False)
    demo.call("vm.snapshotcreate", 0, "before the upgrade")
    demo.call("zone.transferleader", 0, -1)
    admin = visit(demo.url, demo.session)
    for path, text in {
        "zone": "serves this page",
        "vms": "demo-vm-2",
        "vms/0": "Addresses",
        "vms/0/snapshots": "before the upgrade",
        f"vms/{pending}": "sim-0, sim-1, sim-2",
        "vms/0/screen": "No screen to show",
        "vms/new": "Hold it",
        "operations": "Nothing is in progress",
        "hosts": "sim-2",
        "hosts/0": "Virtual machines",
        "datastores": "On each host",
        "images": "3 VMs",
        "networks": "3 of 240 leased",
        "networks/0": "demo-vm-2",
        "quotas": "User oneadmin",
        "runbook?name=OneZoneProblem": "onezone",
        "vms/999": "Not available",
    }.items():
        admin.go(path, text)


def test_lists_are_searched_by_keyboard_and_follow_changes(demo, visit):
    vm, admin = demo.run_vm("needle"), visit(demo.url, demo.session)
    admin.go("vms", "needle")
    admin.page.keyboard.press("/")
    admin.page.keyboard.type("NEED")
    rows = admin.page.locator("tbody tr")
    expect(rows).to_have_count(1)
    admin.page.get_by_role("button", name="Running").click()
    demo.call("vm.rename", vm, "needless")
    expect(rows).to_contain_text("needless")
    expect(admin.page.get_by_role("searchbox")).to_have_value("NEED")
    demo.call("vm.action", "poweroff", vm)
    admin.sees("Nothing matches")


def test_a_vm_is_operated_and_its_host_is_flushed(demo, visit):
    vm, admin = demo.run_vm("operated"), visit(demo.url, demo.session)
    admin.go(f"vms/{vm}/snapshots", "operated")
    admin.confirm("Take system snapshot")
    admin.has_state("Running")
    for name in ("Revert", "Delete"):
        admin.page.get_by_role("row").get_by_role("button", name=name).click()
        admin.page.get_by_role("dialog").get_by_role("button", name=name).click()
        admin.sees(name, "#notices")
        admin.has_state("Running")
    admin.sees("None. A system snapshot")
    admin.go(f"vms/{vm}", "Addresses")
    host = admin.page.locator(".facts a[href^='#/hosts']")
    first = host.inner_text()
    admin.button("Migrate").click()
    admin.page.get_by_label("Host", exact=True).wait_for()
    admin.inspect("migrate")
    admin.page.get_by_role("dialog").get_by_role("button", name="Migrate").click()
    expect(host).not_to_have_text(first)
    admin.has_state("Running")
    host.click()
    admin.confirm("Flush for maintenance")
    admin.has_state("Disabled")
    admin.sees("No VMs are on this host")
    admin.confirm("Enable")
    admin.has_state("On")
    admin.go(f"vms/{vm}", "operated")
    admin.confirm("Power off")
    admin.has_state("Powered off")
    admin.button("Start").click()
    admin.has_state("Running")
    admin.page.get_by_text("Power", exact=True).click()
    admin.confirm("Terminate")
    admin.has_state("Terminated")


def test_a_tenant_finds_nothing_of_another(demo, visit):
    alice, bob = demo.add_tenant("alice"), demo.add_tenant("bob")
    demo.call("vn.chmod", 0, *PUBLIC)
    demo.call("user.quota", 2, "VM = [VMS = 5]")
    tenant = visit(demo.url, alice)
    tenant.sees("No virtual machines yet")
    tenant.inspect("tenant-empty")
    expect(tenant.page.get_by_role("link", name="Zone")).to_have_count(0)

    # Bob's changes come first, so they would have arrived when Alice's own one shows.
    theirs = demo.run_vm("private-vm", bob, "NIC = [NETWORK_ID = 0]")
    template = demo.call("template.allocate", "NAME=private-template CPU=1 MEMORY=1", session=bob)
    own = demo.run_vm("own-vm", alice, "NIC = [NETWORK_ID = 0]")
    tenant.sees("own-vm")
    for path, text in {
        "vms?search=private": "Nothing matches",
        "networks/0": "own-vm",
        f"vms/{theirs}": "You may not",
        "operations": "Nothing is in progress",
        f"vms/{theirs}/screen": "You may not",
        "vms/new": "No templates yet",
        f"vms/new?template={template}": "You may not use template",
        "zone": "You may not",
        "images": "No images yet",
        "hosts/0": "You may not",
        "quotas": "of 5",
    }.items():
        tenant.go(path, text)
    tenant.inspect("tenant-quotas")
    secrets = ("private-", "bob", "demo-vm", f'"vm":{theirs}')
    assert any("own-vm" in message for message in tenant.received)
    assert [it for it in tenant.received if any(secret in it for secret in secrets)] == []

    tenant.go(f"vms/{own}", "own-vm")
    demo.call("vm.chown", own, 3, -1)
    tenant.sees("You may not")
    demo.call("user.enable", 2, False)
    tenant.sees("Log in")


def test_names_full_of_html_stay_text(demo, visit):
    inputs = f'USER_INPUTS = [A = "O|list|{HTML}|{HTML},b|{HTML}", B = "O|text64|b||{HTML}"]'
    template = f'NAME=html CPU=1 MEMORY=1 DESCRIPTION="{HTML}" {inputs}'
    template = demo.call("template.allocate", template)
    vm = demo.run_vm("html")
    demo.force_name("vm", vm, HTML)
    demo.force_name("host", 2, HTML)
    demo.call("vm.update", vm, f'ERROR="{HTML}"', 1)
    admin = visit(demo.url, demo.session)
    for path, text in {
        "vms": HTML,
        "hosts/2": HTML,
        f"vms/new?template={template}": HTML,
        f"runbook?name={HTML}": "No such runbook",
        f'vms?search=">{HTML}&group={HTML}': "Nothing matches",
        f"vms/{vm}/snapshots": HTML,
    }.items():
        admin.go(path, text)
        expect(admin.page.locator("main img, main script")).to_have_count(0)
    admin.button("Take system snapshot").click()
    admin.page.get_by_label("Name", exact=True).fill(HTML)
    admin.page.keyboard.press("Enter")
    admin.sees(HTML, "#notices")
    admin.sees(HTML, "[data-key='System snapshots']")
    expect(admin.page).to_have_title(f"{HTML} · OneZone")
    expect(admin.page.locator("body img:not(.brand img), body script")).to_have_count(0)
    admin.inspect("html")
