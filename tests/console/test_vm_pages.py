"""A VM's pages and dialogs in a browser. Each result is checked through the API."""

import pytest
from lxml import etree
from playwright.sync_api import expect

from lab.cloudlab.cloud import settle
from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

DISK = "DISK = [IMAGE_ID = 0]"
DUAL_STACK = """NAME = dual VN_MAD = dummy BRIDGE = b
    AR = [TYPE = IP4_6_STATIC, IP = 10.9.0.1, IP6 = "fd09::1", PREFIX_LENGTH = 64, SIZE = 9]"""


def found(demo, vm, path):
    return etree.fromstring(demo.call("vm.info", vm)).xpath(f"{path}/text()")


def rests(demo, vm):
    settle(lambda: found(demo, vm, "LCM_STATE") not in (["0"], ["3"]))


def test_the_overview_leaves_nothing_out(demo, visit):
    network = demo.call("vn.allocate", DUAL_STACK, -1)
    vm = demo.run_vm(
        "whole",
        more=f"""{DISK} NIC = [NETWORK_ID = {network}, NAME = lan] VCPU = 2
        NIC_ALIAS = [NETWORK_ID = {network}, PARENT = lan]
        DESCRIPTION = "The shop" LABELS = "a,prod"
        SCHED_ACTION = [ACTION = poweroff, TIME = +86400]""",
    )
    demo.call("vm.disksnapshotcreate", vm, 0, "of the disk")
    admin = visit(demo.url, demo.session)
    admin.go(f"vms/{vm}", "The shop")
    for text in ("prod", "10.9.0.1", "fd09::1", "10.9.0.2", "fd09::2", "Power off on"):
        admin.sees(text)
    admin.sees("of 64 MB", ".graphs")
    admin.sees("of 2 cores", ".graphs")
    admin.inspect("vm-overview")
    admin.go(f"vms/{vm}/hardware", "Alias of lan")
    admin.sees("default")
    admin.inspect("vm-hardware")
    admin.go(f"vms/{vm}/snapshots", "of the disk")
    admin.button("Take system snapshot").click()
    admin.sees("cannot migrate live", "dialog")
    admin.page.keyboard.press("Enter")
    admin.sees("This VM cannot migrate live")
    admin.inspect("vm-snapshots")
    admin.button("Migrate").click()
    expect(admin.page.get_by_label("Live")).not_to_be_checked()
    admin.sees("would lose the system snapshots", "dialog")
    admin.inspect("vm-migrate")


def test_a_refusal_appears_beside_its_field_before_the_submit(demo, visit):
    session = demo.add_tenant("carol")
    for kind in ("vn", "image", "template"):
        demo.call(f"{kind}.chmod", 0, *PUBLIC)
    uid = int(etree.fromstring(demo.call("user.info", -1, session=session)).findtext("ID"))
    demo.call("user.quota", uid, "VM = [MEMORY = 4096, VMS = 5]")
    router = demo.call("template.allocate", "NAME = gateway CPU = 1 MEMORY = 1 VROUTER = YES")
    demo.call("template.chmod", router, *PUBLIC)
    tenant = visit(demo.url, session)
    tenant.go("vms/new", "512 MB of your 4 GB")
    expect(tenant.page.locator(".option")).to_have_count(1)
    tenant.answer("Memory", "5")
    tenant.answer("Unit of Memory", "GB")
    memory = tenant.page.get_by_label("Memory", exact=True)
    refusal = "This would exceed your quota for memory, which is 4 GB."
    expect(memory).to_have_accessible_description(refusal)
    tenant.inspect("vm-create")
    tenant.button("Create VM").click()
    expect(memory).to_be_focused()
    tenant.answer("Memory", "1.5")
    tenant.sees("1.5 GB of your 4 GB")
    tenant.page.keyboard.press("Enter")
    tenant.has_state("Running")
    tenant.sees("1 vCPU · 1.5 GB")


def test_a_vm_is_operated_by_keyboard_alone(demo, visit):
    vm, admin = demo.run_vm("typed"), visit(demo.url, demo.session)
    admin.go(f"vms/{vm}", "Addresses")
    keys, more = admin.page.keyboard, admin.page.locator("summary", has_text="More")
    admin.page.locator("h1").focus()
    for key in ("Tab", "Enter"):
        keys.press(key)
    expect(admin.button("Cancel")).to_be_focused()
    admin.sees("asked to shut down", "dialog")
    keys.press("Escape")
    expect(admin.button("Power off")).to_be_focused()
    for key in (*["Tab"] * 5, *["ArrowDown"] * 3, "Enter"):  # More, Rename
        keys.press(key)
    expect(admin.page.get_by_label("Name", exact=True)).to_be_focused()
    keys.press("End")
    keys.type("/")
    admin.sees("A name cannot contain /", "dialog")
    for key in ("Backspace", "2", "Enter"):
        keys.press(key)
    expect(admin.page.locator("h1")).to_have_text("typed2")
    expect(more).to_be_focused()
    assert found(demo, vm, "LCM_STATE") == ["3"]


def test_devices_locks_and_schedules_are_changed(demo, visit):
    demo.call("image.allocate", "NAME = installer TYPE = CDROM PATH = /var/tmp/a.iso", 100)
    group = demo.call("secgroup.allocate", "NAME = web")
    vm, admin = demo.run_vm("changed", more=DISK), visit(demo.url, demo.session)
    admin.go(f"vms/{vm}/hardware", "No network interfaces")
    for name, opener, fields, path, expected in (
        ("Attach NIC", "", {"Network": "demo", "IPv4 address": "10.0.0.99"}, "NIC/IP", "10.0.0.99"),
        ("Add security group", "Add group NIC0", {}, "NIC/SECURITY_GROUPS", f"{group}"),
        ("Remove security group", "Remove group NIC0", {}, "NIC/SECURITY_GROUPS", "0"),
        ("Detach NIC", "Detach NIC0", {}, "NIC/IP", ""),
        ("Resize disk", "Resize vda", {"New size": "3"}, "DISK/SIZE", "3072"),
        ("Attach ISO", "", {}, "DISK/IMAGE", "demo installer"),
        ("Detach disk", "Detach vda", {}, "DISK/IMAGE", "installer"),
    ):
        admin.fill_in(name, fields, opener)
        rests(demo, vm)
        assert found(demo, vm, f"TEMPLATE/{path}") == expected.split(), name

    admin.go(f"vms/{vm}/schedule", "None.")
    admin.fill_in("Schedule action", {"Action": "Reboot", "Repeat": "Every day"})
    admin.sees("Every day")
    admin.inspect("vm-schedule")
    admin.page.get_by_text("More", exact=True).click()
    admin.fill_in("Lock")
    admin.sees("This VM is locked")
    admin.button("Delete scheduled Reboot").click()
    admin.sees("It is locked. Unlock it first.", "dialog")
    admin.button("Close").click()
    admin.button("Unlock").click()
    expect(admin.button("Unlock")).to_have_count(0)
    demo.call("vm.lock", vm, 2)
    admin.button("Delete scheduled Reboot").click()
    admin.sees("It is locked", "dialog")
    demo.call("vm.unlock", vm)
    admin.button("Delete").click()
    admin.sees("None.")
    assert found(demo, vm, "TEMPLATE/SCHED_ACTION/ID") == []
