"""A new tenant's day in the browser, during which the leader is killed."""

import re
from signal import SIGKILL

import asyncssh
import pytest
from lxml import etree
from playwright.sync_api import expect

from lab import marketsite
from lab.cloudlab.cloud import settle
from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

ALL = (-2, -1, -1)


@pytest.fixture
def marketplace(demo):
    """Its app has neither a NIC nor a context."""
    with marketsite.running() as site:
        site.add(marketsite.appliance("Alpine", hypervisor="dummy"))
        demo.call("market.update", 0, f"ENDPOINT = {site.url}", 1)
        demo.call("market.enable", 0, True)
        settle(lambda: "Alpine" not in demo.call("marketapppool.info", *ALL))
        yield


def test_from_an_ssh_key_to_a_restored_backup(demo, marketplace, visit):
    vault = demo.call("datastore.allocate", "NAME = vault TYPE = BACKUP_DS DS_MAD = dummy", -1)
    for kind, oid in (("vn", 0), ("datastore", 100), ("datastore", vault)):
        demo.call(f"{kind}.chmod", oid, *PUBLIC)
    admin = visit(demo.url, demo.session)
    admin.go("groups", "Add group")
    admin.fill_in("Add group", {"Name": "shop"})
    admin.go("users", "Add user")
    passwords = dict.fromkeys(("Password", "Repeat it"), "a-secret")
    admin.fill_in("Add user", {"Name": "dana", **passwords, "Group": "shop"})

    tenant, key = visit(demo.url, "dana:a-secret"), asyncssh.generate_private_key("ssh-ed25519")
    page, public_key = tenant.page, key.export_public_key().decode().strip()
    page.evaluate("window.isSamePage = true")

    def open_link(name):
        page.get_by_role("link", name=re.compile(f"^{name}")).last.click()

    open_link("dana")
    tenant.fill_in("Set SSH key", {"Public keys": public_key})
    open_link("Marketplace")
    open_link("Alpine")
    tenant.fill_in("Import app", {"Datastore": "demo"})
    open_link("Create VM")
    expect(page.get_by_label("SSH public keys")).to_have_value(public_key)
    tenant.answer("Memory", "99999999")
    tenant.sees("No host can take this VM now")
    for label, value in {"Name": "web", "Memory": "256", "Network": "demo"}.items():
        tenant.answer(label, value)
    tenant.sees("+256 MB")
    expect(page.locator("main")).not_to_contain_text("No host")
    tenant.inspect("day-create")
    tenant.button("Create VM").click()
    tenant.has_state("Running")
    vm = int(page.url.rpartition("/")[2])

    def found(path):
        return etree.fromstring(demo.call("vm.info", vm)).xpath(f"{path}/text()")

    assert found("TEMPLATE/CONTEXT/SSH_PUBLIC_KEY") == [public_key]
    assert found("TEMPLATE/CONTEXT/ETH0_IP") == found("TEMPLATE/NIC/IP") == ["10.0.0.13"]

    open_link("Hardware")
    tenant.button("Resize").click()
    tenant.answer("Memory", "512", page.get_by_role("dialog"))
    tenant.sees("Power it off first", "dialog")
    tenant.inspect("day-resize")
    tenant.button("Cancel").click()
    tenant.fill_in("Power off")
    tenant.has_state("Powered off")
    tenant.fill_in("Resize", {"vCPUs": "2", "Memory": "512"})
    assert found("TEMPLATE/VCPU") + found("TEMPLATE/MEMORY") == ["2", "512"]

    def kill_leader_and_lose_answer(route):
        assert "error" not in route.fetch().json()
        demo.send(SIGKILL, leader)
        route.abort()

    leader = demo.leader()
    page.route("**/submit", kill_leader_and_lose_answer, times=1)
    tenant.fill_in("Attach disk", {"Size": "2"})
    tenant.sees("Volatile")
    tenant.has_state("Powered off")
    assert demo.leader() != leader
    assert found("TEMPLATE/DISK/SIZE")[1:] == ["2048"]

    open_link("Backups")
    tenant.fill_in("Change backup settings", {"Backups to keep": "3"}, "Change settings")
    tenant.sees("The last 3")
    tenant.fill_in("Back up", {"Backup datastore": "vault"})
    tenant.sees("Ready")
    tenant.inspect("day-backups")
    (backup,) = found("BACKUPS/BACKUP_IDS/ID")
    image = etree.fromstring(demo.call("image.info", int(backup)))
    assert (image.findtext("UNAME"), len(image.findall("BACKUP_DISK_IDS/ID"))) == ("dana", 2)

    restore = re.compile(r"^Restore the backup of \d{4}-\d\d-\d\d \d\d:\d\d:\d\d$")
    tenant.button(restore).click()
    tenant.sees("unless an administrator sets the backup rights", "dialog")
    tenant.button("Close").click()
    admin.go("groups/100", "shop")
    admin.fill_in("Set backup rights", {"Members may back up and restore their VMs": "YES"})
    settle(lambda: "restore" not in demo.call("group.info", 100))
    tenant.button(restore).click()
    tenant.sees("This overwrites vda (Alpine), vdb (volatile)", "dialog")
    tenant.inspect("day-restore")
    page.get_by_role("dialog").get_by_role("button", name="Restore").click()
    settle(lambda: "restore-disks on" not in demo.call("vm.log", vm))
    tenant.button("Start").click()
    tenant.has_state("Running")

    log = demo.call("vm.log", vm)
    assert [log.count(f"{it} by dana") for it in ("disk-attach", "backup-restore")] == [1, 1]
    assert found("USER_TEMPLATE/ERROR") == []
    assert page.evaluate("window.isSamePage")
