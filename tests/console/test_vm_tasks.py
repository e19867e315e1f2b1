"""Tenants clone a VM, hand it to a colleague as a template, and create one that allows only SSH."""

from signal import SIGKILL

import pytest
from lxml import etree
from playwright.sync_api import expect

from lab.cloudlab.cloud import settle
from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

DANA, EMIL = "dana:a-secret", "emil:a-secret"
_NETWORK = "NAME=office VN_MAD=fw BRIDGE=br9 AR=[TYPE=IP4, IP=192.0.2.10, SIZE=20]"


@pytest.fixture(scope="module")
def office(demo):
    """Dana and Emil are in the group users, and may use the demo's image and template."""
    for name in ("dana", "emil"):
        demo.call("user.allocate", name, "a-secret", "core", [1])
    for noun in ("image", "template"):
        demo.call(f"{noun}.chmod", 0, *PUBLIC)
    return demo.call("vn.allocate", _NETWORK, -1)


def found(demo, method, oid, path):
    return etree.fromstring(demo.call(method, oid)).xpath(f"{path}/text()")


def names(demo, pool, owner):
    listed = demo.call(f"{pool}pool.info", -2, -1, -1, *[-1] * (pool == "vm"))
    return sorted(etree.fromstring(listed).xpath(f"*[UNAME='{owner}']/NAME/text()"))


def shown_id(user):
    return int(user.page.url.rpartition("/")[2])


def from_menu(user, name, fields):
    user.page.get_by_text("More", exact=True).click()
    user.fill_in(name, fields)


def test_a_vm_allows_only_ssh_from_its_first_boot(demo, visit, office):
    emil = visit(demo.url, EMIL)
    emil.go("vms/new?template=0", "Security group")
    emil.answer("Name", "closed")
    emil.answer("Network", "office")
    emil.answer("Security group", "A new group")
    emil.page.get_by_role("dialog").get_by_role("button", name="Add security group").click()
    chosen = emil.page.get_by_label("Security group", exact=True).locator("option:checked")
    expect(chosen).to_have_text("ssh-only")
    emil.answer("Hold it: do not start it yet", "YES")
    emil.inspect("closed-form")
    emil.button("Create VM").click()
    emil.has_state("On hold")
    rules = etree.fromstring(demo.call("vm.info", shown_id(emil))).iter("SECURITY_GROUP_RULE")
    assert [[it.findtext(key) for key in ("RULE_TYPE", "PROTOCOL", "RANGE")] for it in rules] == [
        ["INBOUND", "TCP", "22"],
        ["OUTBOUND", "ALL", None],
    ]
    assert found(demo, "vm.info", shown_id(emil), "TEMPLATE/NIC/NETWORK") == ["office"]
    emil.button("Release").click()
    emil.has_state("Running")


def test_a_vm_gets_a_screen_and_an_empty_image(demo, visit, office):
    vm, emil = demo.run_vm("bare", EMIL), visit(demo.url, EMIL)
    emil.go("images", "Add empty image")
    emil.fill_in("Add empty image", {"Name": "data", "Size": "2", "Datastore": "demo"})
    emil.has_state("Ready")
    emil.go(f"vms/{vm}/screen", "This VM has no screen")
    emil.inspect("no-screen")
    emil.fill_in("Add screen")
    emil.sees("simulated host")
    emil.go(f"vms/{vm}/hardware", "VNC")
    emil.fill_in("Attach disk", {"Content": "data"})
    emil.sees("Persistent")
    assert found(demo, "vm.info", vm, "TEMPLATE/DISK/SIZE") == ["2048"]


def test_a_vm_becomes_a_colleagues_template_and_is_cloned_once(demo, visit, office):
    vm = demo.call("template.instantiate", 0, "web", session=DANA)
    dana, emil = visit(demo.url_of(demo.followers()[0]), DANA), visit(demo.url, EMIL)
    dana.go(f"vms/{vm}", "web")
    dana.has_state("Running")
    from_menu(dana, "Save as template", {"Name": "golden"})
    dana.sees("Attributes")
    dana.fill_in("Share", {"Who may use it": "The group"})

    emil.go("vms/new", "golden")
    emil.page.get_by_role("button", name="golden").click()
    emil.sees("A copy of golden-disk-0")
    emil.button("Create VM").click()
    emil.has_state("Running")
    assert found(demo, "vm.info", shown_id(emil), "TEMPLATE/DISK/IMAGE") == ["golden-disk-0"]

    def kill_leader_and_lose_answer(route):
        assert "error" not in route.fetch().json()
        demo.send(SIGKILL, leader)
        route.abort()

    leader = demo.leader()
    dana.go(f"vms/{vm}", "web")
    dana.has_state("Running")
    dana.page.route("**/submit", kill_leader_and_lose_answer, times=1)
    from_menu(dana, "Clone", {"Name": "twin"})
    expect(dana.page.get_by_role("heading", level=1)).to_have_text("twin")
    dana.has_state("Running")
    settle(lambda: found(demo, "vm.info", vm, "LCM_STATE") != ["3"])
    assert names(demo, "vm", "dana") == ["twin", "web"]
    assert names(demo, "image", "dana") == ["golden-disk-0", "twin-disk-0"]
