"""High availability is set up in the console, and guests return after their host is killed."""

import pytest
from playwright.sync_api import expect

from lab.cloudlab import writers
from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.hostlab import bmc, guests
from oned.template import Template
from tests.cloud.conftest import debian, lab, zone  # noqa: F401 (fixtures)
from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(600)]


def inspect(user, name):
    user.inspect(name)
    user.faults += [f"{name}: {fault}" for fault in words.of_page(user.page)]


def complete_dialog(user, title, answers):
    """Answer the open dialog, inspect it, and submit it."""
    dialog = user.page.get_by_role("dialog")
    for label, value in answers.items():
        user.answer(label, value, dialog)
    inspect(user, title.lower().replace(" ", "-"))
    dialog.get_by_role("button", name=title).click()
    expect(dialog).to_have_count(0)


def set_fencing(admin, device):
    """On a host's page, mistype the password, learn that from the check, and correct it."""
    options = "\n".join(f"{name}={value}" for name, value in device.vector("FENCE_OPTIONS").items())
    answers = {"Address": device.get("FENCE_IP"), "User": bmc.USER, "Options": options}
    admin.fill_in("Set fencing", answers | {"Password": "mistyped"})
    admin.button("Check").click()
    admin.sees("Checked on")
    admin.sees("cannot fence it")
    admin.button("Set fencing").click()
    expect(admin.page.get_by_label("Password")).to_have_value("")
    complete_dialog(admin, "Set fencing", {"Password": bmc.PASSWORD})
    expect(admin.page.locator("main")).not_to_contain_text("Checked on")
    admin.button("Check").click()
    admin.sees("No problems found")
    inspect(admin, "host-checked")


def move_to_shared_storage(admin, name):
    """On the High availability page, move a blocked VM live, and see that it would restart."""
    row = admin.page.locator("tr", has_text=name)
    expect(row).to_contain_text("Stays downIts disks are on")
    admin.button(f"Move to shared storage: {name}").click()
    admin.sees("Live, on", "dialog")
    complete_dialog(admin, "Move storage", {})
    expect(row).to_contain_text("Restarts", timeout=60_000)


def test_guests_survive_their_host(zone, lab, visit):  # noqa: F811
    cloud = Cloud(zone.client(), lab)
    survivor, victim = lab.hosts
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    shared = cloud.system_datastore("shared", "shared")
    web = cloud.deploy(template, victim, shared)
    cloud.call("vm.rename", web, "web")
    writer = cloud.deploy(writers.tiny_template(cloud), victim, 0)
    cloud.call("vm.rename", writer, "ledger")
    disk = lab.shared / f"datastore-{shared}/{web}/disk.0"
    settle(lambda: guests.tiny_boots(disk) != 1 and "the guest has not booted")
    admin = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), cloud.client.session)
    page = admin.page

    admin.go("overview", "0 of 2")
    admin.inspect("overview-unprotected")
    page.get_by_role("link", name="VMs that survive their host").click()
    admin.sees("Its policy is to wait")
    inspect(admin, "availability")
    page.get_by_role("link", name="Its host has no fence device").first.click()
    set_fencing(admin, Template.parse(bmc.start(lab, victim)))

    page.get_by_role("link", name="0 of 2").click()
    admin.button("Set default policy of default").click()
    complete_dialog(admin, "Set default policy", {"If the host fails": "Restart on another host"})
    expect(page.locator("tr", has_text="web")).to_contain_text("Restarts")
    move_to_shared_storage(admin, "ledger")

    page.get_by_role("link", name="web", exact=True).click()
    admin.fill_in("Set restart policy", {"If the host fails": "Wait for the host"})
    admin.sees("Its policy is to wait")
    admin.button("Set restart policy").click()
    complete_dialog(admin, "Set restart policy", {"If the host fails": "The cluster's default"})
    admin.sees("Restarts")
    inspect(admin, "vm-protected")
    page.get_by_text("Power", exact=True).click()
    expect(admin.button("Undeploy")).to_contain_text("After 180 seconds, the action fails")
    inspect(admin, "power-menu")
    admin.button("Terminate").click()
    admin.sees("its copy of tiny", "dialog")
    inspect(admin, "terminate")
    admin.button("Cancel").click()

    ledger = lab.shared / f"datastore-{shared}/{writer}/disk.0"
    writes = writers.check_tiny(ledger)
    victim.kill()
    expect(page.get_by_role("link", name=survivor.address, exact=True)).to_be_visible(
        timeout=120_000
    )
    admin.has_state("Running")
    settle(lambda: guests.tiny_boots(disk) != 2 and "the guest has not booted again")
    assert writers.check_tiny(ledger) > writes
    assert sorted(survivor.domains()) == [f"one-{web}", f"one-{writer}"]
    assert not any(bmc.PASSWORD in message for message in admin.received)
