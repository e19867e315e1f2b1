"""Sorting, acting on several VMs, importing an app and adding a host, in Chromium."""

import time
import xml.etree.ElementTree as ET
from signal import SIGKILL

import pytest
from playwright.sync_api import expect

from lab import marketsite
from lab.cloudlab.cloud import settle
from tests.console import scenery

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def test_a_long_list_is_sorted_as_a_whole_by_keyboard(demo, visit):
    vms = [
        demo.call("vm.allocate", f"NAME=n{it} CPU=1 MEMORY={99 * it}", True) for it in range(1, 61)
    ]
    admin = visit(demo.url, demo.session)
    names = admin.page.locator("td[data-label=Name] a")
    admin.go("vms?group=waiting", "1–50 of 60")  # noqa: RUF001
    admin.button("Size").press("Enter")
    expect(names).to_have_text([f"n{it}" for it in range(1, 51)])
    expect(admin.page.locator("th[aria-sort=ascending]")).to_have_text("Size")
    admin.page.keyboard.press("Enter")
    expect(names.first).to_have_text("n60")
    admin.button("Next").press("Enter")
    expect(names).to_have_text([f"n{it}" for it in range(10, 0, -1)])
    expect(admin.button("Next")).to_be_focused()

    names.last.focus()
    demo.call("vm.resize", vms[0], "MEMORY=500", False)
    expect(names.nth(5)).to_have_text("n1")
    expect(names.nth(5)).to_be_focused()


def test_several_vms_get_a_question_and_a_result_each(demo, visit):
    first, second = demo.run_vm("fleet-a"), demo.run_vm("fleet-b")
    demo.call("vm.allocate", "NAME=fleet-held CPU=1 MEMORY=1", True)
    untouched, admin = demo.run_vm("other"), visit(demo.url, demo.session)
    page, dialog = admin.page, admin.page.get_by_role("dialog")
    admin.go("vms?search=fleet", "fleet-held")
    page.get_by_label("Select all VMs on this page").press("Space")
    admin.sees("3 VMs selected")
    admin.inspect("vms-selected")
    admin.button("Power off").press("Enter")
    admin.sees("1 of them cannot do this now", "dialog")
    admin.inspect("several-question")
    page.keyboard.press("Escape")
    assert "poweroff" not in demo.call("vm.log", first)

    admin.button("Power off").press("Enter")
    confirm = admin.button("Power off 2 VMs")
    confirm.wait_for()
    demo.call("vm.lock", second, 1)
    confirm.press("Enter")
    admin.sees("1 of 3 accepted", "dialog")
    results = {"fleet-a": "Done", "fleet-b": "RefusedIt is locked", "fleet-held": "Skipped"}
    for name, result in results.items():
        expect(dialog.locator("li", has_text=name)).to_contain_text(result)
    admin.inspect("several-results")
    page.keyboard.press("Escape")
    admin.sees("2 VMs selected")
    expect(page.get_by_label("Select fleet-a")).not_to_be_checked()
    expect(page.locator("tr", has_text="fleet-a")).to_contain_text("Powered off")
    assert ["<LCM_STATE>3<" in demo.call("vm.info", it) for it in (second, untouched)] == [True] * 2


def test_a_host_is_added_and_deleted(demo, visit):
    admin = visit(demo.url, demo.session)
    admin.go("hosts", "sim-2")
    admin.fill_in("Add host", {"Name": "sim-new", "Hypervisor": "dummy"})
    admin.has_state("On")
    admin.confirm("Delete")
    expect(admin.page.locator("tbody tr")).to_have_count(3)


def test_an_image_is_downloaded_and_a_backup_becomes_a_template(demo, visit):
    admin = visit(demo.url, demo.session)
    admin.go("images", "demo")
    fields = {"URL": "http://127.0.0.1:1/os.qcow2", "Name": "fetched", "Datastore": "demo"}
    admin.fill_in("Download", fields, opener="Download from a URL")
    admin.has_state("Ready")
    admin.fill_in("Rename", {"Name": "os"})
    admin.fill_in("Set persistence", {"Persistent": "YES"})
    admin.sees("OS disk · persistent")
    vault = demo.call("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    demo.call("vm.backup", 1, vault)
    settle(lambda: "<LCM_STATE>3<" not in demo.call("vm.info", 1))
    time.sleep(1)  # The names of backups count whole seconds.
    demo.call("vm.backup", 1, vault)
    admin.go("vms/1/backups", "vault")
    links = admin.page.locator("td[data-label=Backup] a")
    expect(links).to_have_count(2)
    oldest = links.last.get_attribute("href")
    admin.button("Backup").click()
    expect(links.first).to_have_attribute("href", oldest)
    admin.go("backups", "Restore points")
    admin.page.locator("td[data-label=Name] a").last.click()
    admin.fill_in("Restore as template", {"Name": "revived", "Datastore": "demo"})
    expect(admin.page.locator("h1")).to_have_text("revived")
    admin.go("images", "revived-disk-0")
    expect(admin.page.locator("tbody tr")).to_have_count(3)


def test_a_tenant_sees_their_own_cost_and_changes_their_password(demo, visit):
    dana, admin = demo.add_tenant("dana"), visit(demo.url, demo.session)
    vm = demo.run_vm("priced")
    billed = demo.call("vm.allocate", "NAME=billed CPU=0.1 MEMORY=64 CPU_COST=36000", True)
    demo.call("vm.chown", billed, 2, -1)  # before it runs, or the former owner gets a bill too
    demo.call("vm.action", "release", billed)
    settle(lambda: "<LCM_STATE>3<" not in demo.call("vm.info", billed))
    time.sleep(1)  # Bills count whole seconds.
    tenant = visit(demo.url, dana)
    tenant.go("cost", "This is a part of the month")
    admin.go("cost", f"priced#{vm}")
    total = tenant.page.locator("td[data-label=Total]").inner_text()
    (bill,) = ET.fromstring(demo.call("vmpool.showback", -2, -1, -1, -1, -1, session=dana))
    assert 0 < float(total) <= float(bill.findtext("TOTAL_COST"))
    tenant.sees(f"Total{total}1 bill")
    tenant.page.get_by_role("button", name="By user").click()
    tenant.sees("1 user")
    with tenant.page.expect_download() as download:
        tenant.page.get_by_role("link", name="Download CSV").click()
    assert ",user,2,dana," in download.value.path().read_text()

    tenant.go("account", "dana")
    new = {
        "Current password": "a-secret",
        "New password": "better-word",
        "Repeat it": "better-word",
    }
    tenant.fill_in("Change password", new)
    tenant.sees("Log in")
    visit(demo.url, "dana:better-word")


def test_an_app_of_two_disks_is_imported_once_although_the_leader_dies(demo, visit):
    demo.call("user.allocate", "carol", "a-secret", "core", [])
    with marketsite.running() as site:
        for name in ("system", "data"):
            site.add(marketsite.appliance(name))
        site.add(marketsite.appliance("shop", type="VMTEMPLATE", disks=["system", "data"]))
        scenery.add_marketplace(demo, site)
    tenant, killed = visit(demo.url_of(demo.followers()[0]), "carol:a-secret"), []

    def lose_the_answer(route):
        route.fetch()
        demo.send(SIGKILL, *(killed.append(demo.leader()) or killed))
        route.abort()

    tenant.go("apps", "shop")
    tenant.page.get_by_role("link", name="shop").click()
    tenant.page.route("**/submit", lose_the_answer, times=1)
    tenant.fill_in("Import app", {"Datastore": "demo"})
    tenant.sees("IMAGE_ID")
    images = demo.call("imagepool.info", -3, -1, -1, session="carol:a-secret")
    templates = demo.call("templatepool.info", -3, -1, -1, session="carol:a-secret")
    counts = images.count("<IMAGE>"), templates.count("<VMTEMPLATE>"), templates.count("<DISK>")
    assert (len(killed), counts) == (1, (2, 1, 2))
    tenant.page.go_back()
    tenant.button("Import app").click()
    tenant.sees("You already have the image shop-disk-0", "dialog")
    demo.start()
