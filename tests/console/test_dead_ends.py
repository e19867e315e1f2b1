"""Forms keep what was typed and refuse what cannot work, and advice leads somewhere."""

import pytest
from lxml import etree
from playwright.sync_api import expect

from lab.cloudlab.cloud import settle
from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def text(demo, kind, oid, path):
    return etree.fromstring(demo.call(f"{kind}.info", oid)).findtext(path)


def wait(demo, vm, path, value):
    settle(lambda: text(demo, "vm", vm, path) != value)


def shown_id(user):
    return int(user.page.url.rpartition("/")[2])


def test_forms_keep_answers_and_refuse_useless_ones(demo, visit, tmp_path):
    demo.call("template.clone", 0, "second", False)
    admin = visit(demo.url, demo.session)
    page, dialog = admin.page, admin.page.get_by_role("dialog")
    admin.go("vms/new?template=0", "Settings")
    admin.answer("Name", "Typed-First")
    page.locator("button.option", has_text="second").click()
    admin.sees("If it is empty: second")
    expect(page.get_by_label("Name", exact=True)).to_have_value("Typed-First")
    admin.answer("Unit of Memory", "MB")
    admin.answer("Memory", "4")
    admin.sees("For 4 GB, give 4096")
    admin.answer("Memory", "64")
    expect(page.get_by_label("Restart policy").locator("option[value='']")).to_have_count(0)
    admin.answer("Restart policy", "Wait for the host")
    page.locator("form .buttons button").click()
    admin.has_state("Running")
    admin.sees("Typed-First", "h1")
    admin.sees("Its policy is to wait for its host")

    admin.go("vms/0", "Restart on another host")
    page.get_by_role("button", name="Move storage").click()
    admin.sees("No other datastore would let the VM restart", "dialog")
    expect(dialog.get_by_label("Datastore", exact=True)).to_have_value("")
    admin.button("Cancel").click()

    admin.go("networks", "Networks")
    admin.button("Add network").click()
    admin.answer("Name", "group", dialog)
    admin.answer("Prefix or first address", "224.0.0.0/24", dialog)
    admin.sees("multicast addresses", "dialog")
    admin.button("Cancel").click()

    (empty := tmp_path / "empty.img").touch()
    admin.go("images", "Upload image")
    with page.expect_file_chooser() as chooser:
        admin.button("Upload image").click()
    chooser.value.set_files(empty)
    admin.sees("The file is empty", "dialog")


def test_a_vm_in_a_job_is_backed_up_and_restored_without_its_detached_disk(demo, visit):
    vault = demo.call("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    disk = "DISK=[TYPE=fs, SIZE=8, FORMAT=qcow2]"
    vm = demo.run_vm("shop", more=f'DISK=[IMAGE_ID=0] {disk} CONTEXT=[SET_HOSTNAME="$NAME"]')
    demo.call("backupjob.allocate", f"NAME=nightly DATASTORE_ID={vault} BACKUP_VMS={vm}")
    admin = visit(demo.url, demo.session)
    admin.go(f"vms/{vm}/backups", "nightly")
    admin.fill_in("Back up")
    settle(lambda: not text(demo, "vm", vm, "BACKUPS/BACKUP_IDS/ID"))
    wait(demo, vm, "LCM_STATE", "3")

    admin.page.locator("td[data-label=Backup] a").click()
    admin.fill_in("Restore as template", {"Name": "revived", "Datastore": "demo"})
    admin.page.wait_for_url("**/templates/*")
    template = shown_id(admin)
    copy = demo.call("template.instantiate", template, "shop-again", True)
    assert text(demo, "vm", copy, "TEMPLATE/CONTEXT/SET_HOSTNAME") == "shop-again"

    demo.call("vm.action", "poweroff", vm)
    wait(demo, vm, "STATE", "8")
    demo.call("vm.detach", vm, 1)
    wait(demo, vm, "TEMPLATE/DISK[DISK_ID='1']/SIZE", None)
    admin.go(f"vms/{vm}/backups", "nightly")
    admin.page.get_by_role("button", name="Restore the backup of").click()
    admin.sees("Disk 1 was detached, and is left out", "dialog")
    admin.page.locator("dialog .buttons button").last.click()
    expect(admin.page.get_by_role("dialog")).to_have_count(0)


def test_a_tenant_and_an_administrator_each_get_their_own_advice(demo, visit):
    session = demo.add_tenant("nora")
    demo.add_tenant("colleague")
    vm = demo.run_vm("Mail-Server", session, "HA_POLICY=RESTART")
    demo.call("vm.update", vm, 'ERROR="Fri Jan  1 00:00:00 2021: REBOOT: No luck"', 1)
    nora = visit(demo.url, session)
    nora.go(f"vms/{vm}", "Last error")
    demo.call("vm.action", "reboot", vm)
    expect(nora.page.locator("main")).not_to_contain_text("Last error")

    host = int(text(demo, "vm", vm, "HISTORY_RECORDS/HISTORY/HID"))
    nora.sees("If its host fails")
    demo.call("host.update", host, 'FENCE_AGENT=""', 1)
    nora.sees("Stays down")
    assert "fence" not in nora.page.locator("[data-key=availability]").inner_text()

    demo.call("vm.allocate", "NAME=huge CPU=0.1 MEMORY=99999999", False, session=session)
    nora.go("", "Make the VM smaller")
    expect(nora.page.locator(".problems").get_by_role("link", name="huge")).to_be_visible()
    admin = visit(demo.url, demo.session)
    admin.go("", "Provide what is missing")
    admin.page.get_by_role("link", name="Show these VMs").click()
    admin.sees("Its host has no fence device")

    admin.go(f"vms/{vm}", "Mail-Server")
    admin.fill_in("Share", {"Share with": "One user", "User": "colleague", "Access": "View"})
    admin.go(f"vms/{vm}/activity", "allows use")
    nora.go("activity?search=mAIL-server", "Share")

    # Neither the open page nor the refused preview is recorded, but the page that is opened is.
    nora.go(f"vms/{vm}", "Mail-Server")
    demo.call("vm.chown", vm, 0, 0)
    nora.sees("You may not use")
    private = demo.call("template.allocate", "NAME=private")
    nora.go(f"vms/new?template={private}", "You may not use template")
    nora.go("hosts/0", "You may not use")
    admin.go("activity?group=refused&search=NORA", "Host")
    expect(admin.page.locator("tbody tr").filter(has_not_text="Host")).to_have_count(0)
    assert words.of_page(admin.page) == []
