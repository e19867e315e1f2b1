"""Setting up a new zone, moving a user and transferring ownership, in Chromium."""

import os
from signal import SIGKILL

import pytest
from lxml import etree
from playwright.sync_api import expect

from oned.cli.client import ApiError
from oned.cli.server.local_zone import LocalZone
from tests.console.demo import Demo

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


@pytest.fixture
def local(installation, tmp_path):
    """A directory for a zone, whose servers end with the test."""
    made = Demo(tmp_path, os.environ | {"PYTHONPATH": str(installation)})
    yield made
    made.stop()
    assert "Traceback" not in "".join(log.read_text() for log in tmp_path.rglob("*.log"))


def follow(user, *names):
    """Click links, the first one in the navigation."""
    for name, place in zip(names, ("aside", *["main"] * len(names)), strict=False):
        user.page.locator(place).get_by_role("link", name=name, exact=True).first.click()
    expect(user.page.locator("h1")).to_have_text(names[-1])


def rows(user, title):
    return user.page.locator(f"section[data-key='{title}'] tbody tr")


def owners(zone, pool, *more):
    found = etree.fromstring(zone.call(f"{pool}pool.info", -2, -1, -1, *more))
    return {it.findtext("NAME"): (it.findtext("UNAME"), it.findtext("GNAME")) for it in found}


def add_user(admin, name):
    admin.fill_in("Add user", {"Name": name, "Password": "a-secret", "Repeat it": "a-secret"})
    expect(rows(admin, "Members").filter(has_text=name)).to_have_count(1)


def test_an_empty_zone_gets_all_that_a_tenant_needs(local, visit):
    local.python("-m", "oned", "zone", "up", "--servers", "1", "--dir", str(local.directory))
    local.zone = LocalZone(local.directory)
    local.zone.load()
    url, local.session = local.url_of(local.leader()), local.zone.auth_file.read_text().strip()
    admin = visit(url, local.session)

    follow(admin, "Hosts")
    admin.fill_in("Add host", {"Name": "node1", "Hypervisor": "dummy"})
    admin.has_state("On")

    follow(admin, "Datastores", "default")
    admin.sees("It cannot take images yet")
    admin.inspect("datastore-without-storage")
    admin.fill_in("Set storage", {"Storage": "Simulated"})
    admin.sees("1 TB free")
    follow(admin, "Datastores")
    admin.button("Add datastore").click()
    dialog = admin.page.get_by_role("dialog")
    admin.answer("Storage", "Ceph", dialog)
    admin.answer("Pool", "fast", dialog)
    admin.answer("Content", "Backups", dialog)
    expect(dialog.get_by_label("Encryption password")).to_be_visible()
    expect(dialog.get_by_label("Storage")).to_have_value("restic")
    admin.inspect("dialog-backup-datastore")
    admin.answer("Name", "vault", dialog)
    admin.answer("Storage", "Simulated", dialog)
    dialog.get_by_role("button", name="Add datastore").click()
    expect(admin.page.locator("h1")).to_have_text("vault")

    follow(admin, "Networks")
    lan = {"Name": "lan", "Prefix or first address": "192.0.2.0/24", "Gateway": "192.0.2.1"}
    admin.fill_in("Add network", lan)
    admin.sees("0 of 253 leased")

    follow(admin, "Images")
    fields = {"URL": "http://127.0.0.1:1/os.qcow2", "Name": "linux"}
    admin.fill_in("Download", fields, opener="Download from a URL")
    admin.has_state("Ready")
    admin.fill_in("Share", {"Who may use it": "Everybody"})

    for group, user in (("sales", "sam"), ("web", "wen")):
        follow(admin, "Groups")
        admin.fill_in("Add group", {"Name": group})
        expect(admin.page.locator("h1")).to_have_text(group)
        add_user(admin, user)
    admin.fill_in("Set quota", {"VMs": "1", "Memory": "unlimited"}, opener="Set VM quota")
    admin.fill_in("Make administrator", opener="Make administrator: wen")
    private = {"Name": "inside", "Prefix or first address": "10.8.0.0/24"}
    admin.fill_in("Add network", private, opener="Add private network")
    expect(rows(admin, "Networks")).to_contain_text(["inside"])
    admin.inspect("group-set-up")

    wen, sam = visit(url, "wen:a-secret"), visit(url, "sam:a-secret")
    for user, names in ((wen, ["lan", "inside"]), (sam, ["lan"])):
        follow(user, "Networks")
        expect(user.page.locator("td[data-label=Name] a")).to_have_text(names)
    devices = "DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=1]"
    with pytest.raises(ApiError, match=r"USE NET \[1\]"):
        local.run_vm("intruder", "sam:a-secret", devices)
    vm = local.run_vm("shop", "wen:a-secret", devices)
    with pytest.raises(ApiError, match="limit of 1 reached"):
        local.run_vm("second", "wen:a-secret")
    follow(wen, "Groups", "web")
    add_user(wen, "wil")
    admin.go(f"vms/{vm}/backups", "shop")
    admin.fill_in("Back up")
    expect(admin.page.locator("td[data-label=Backup] a")).to_have_count(1)


def test_users_move_and_transfer_ownership_in_the_cloud_of_make_run(local, visit):
    local.start("--examples")
    password = local.session.partition(":")[2]
    assert set(owners(local, "image")) == {"demo", "installer-iso", "rescue-iso"}
    local.call("image.allocate", "NAME=data TYPE=DATABLOCK SIZE=8", 100, session=f"erik:{password}")
    local.call("group.quota", 101, "VM=[VMS=0]")
    admin = visit(local.url_of(local.followers()[0]), local.session)
    dialog = admin.page.get_by_role("dialog")

    follow(admin, "Groups", "dev", "erik")
    expect(rows(admin, "Owns")).to_have_text(["dev1 VM and 1 image"])
    admin.button("Change group").click()
    admin.answer("Group", "ops", dialog)
    admin.sees("VM build cannot be transferred. This would exceed the group's quota", "dialog")
    admin.inspect("dialog-move-refused")
    with admin.page.expect_response("**/submit"):
        dialog.get_by_role("button", name="Change group").click()
    assert "<GNAME>dev<" in local.call("user.info", 3)
    assert owners(local, "image")["data"] == ("erik", "dev")

    def lose_the_answer(route):
        route.fetch()
        local.send(SIGKILL, local.leader())
        route.abort()

    local.call("group.quota", 101, "VM=[VMS=5]")
    admin.answer("Group", "ops", dialog)
    admin.sees("erik / ops", ".result")
    leader = local.leader()
    admin.page.route("**/submit", lose_the_answer, times=1)
    dialog.get_by_role("button", name="Change group").click()
    expect(dialog).to_have_count(0)
    expect(rows(admin, "Owns")).to_have_text(["ops1 VM and 1 image"])
    assert local.leader() != leader
    assert etree.fromstring(local.call("group.info", 101)).findtext("VM_QUOTA/VM/VMS_USED") == "1"
    follow(admin, "Groups", "ops")
    expect(rows(admin, "Members").locator("a")).to_have_text(["erik", "olga"])

    follow(admin, "Users", "erik")
    admin.button("Transfer ownership").click()
    admin.answer("Owner", "dana", dialog)
    expect(dialog.get_by_label("Group", exact=True)).to_have_value("100")
    admin.inspect("dialog-transfer-chosen")
    dialog.get_by_role("button", name="Transfer ownership").click()
    admin.sees("Nothing in this zone")
    assert owners(local, "vm", -1)["build"] == owners(local, "image")["data"] == ("dana", "dev")

    # A group's administrator gives single objects to a member.
    dana = visit(admin.url, f"dana:{password}")
    follow(dana, "Groups", "dev")
    add_user(dana, "finn")
    follow(dana, "Images", "data")
    dana.fill_in("Change owner", {"Owner": "finn"})
    dana.page.locator("aside").get_by_role("link", name="VMs").click()
    dana.page.get_by_role("link", name="wiki").click()
    dana.page.locator("summary", has_text="More").click()
    dana.fill_in("Change owner", {"Owner": "finn"})
    dana.sees("finn / dev")
    assert owners(local, "image")["data"] == ("finn", "dev")

    # Another run restarts the server, and undoes nothing. A slave takes two steps.
    local.start("--examples", "--zones", "2")
    assert owners(local, "vm", -1)["wiki"] == ("finn", "dev")
    zone = LocalZone(local.directory / "zone-2")
    zone.load()
    endpoint = zone.servers[zone.wait_for_leader()[0]].endpoint
    slave, client = (
        visit(endpoint.replace("/RPC2", "/console/"), local.session),
        zone.client(endpoint),
    )
    client.call("one.vm.chown", 0, 2, 100)
    with pytest.raises(ApiError, match="A slave zone cannot"):
        client.call("one.user.move", 2, 101, -1)
    follow(slave, "Users", "dana")
    slave.fill_in("Change group", {"Group": "ops"})
    slave.sees("ops", "[data-key=facts]")
    expect(rows(slave, "Owns")).to_have_text(["dev1 VM"])
    slave.fill_in("Transfer ownership")
    expect(rows(slave, "Owns")).to_have_text(["ops1 VM"])
    assert owners(local, "vm", -1)["build"] == ("dana", "dev")
    follow(slave, "Groups")
    slave.fill_in("Add group", {"Name": "remote"})
    assert "@102 VM+IMAGE" in local.call("acl.info")
