"""An administrator migrates the busiest VMs, and a tenant finds a VM and shares it."""

import re

import pytest
from playwright.sync_api import expect

from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

NAMES = "td[data-label=Name] bdi a"


def check(user, name):
    user.inspect(f"lists-{name}")
    user.faults += words.of_page(user.page)


def test_the_busiest_vms_are_found_on_a_follower_and_migrated(demo, visit):
    vms = {}
    for number, cpu in enumerate((0.4, 2, 0.8, 3, 1, 0.6)):
        text = f"NAME=shop-{number} CPU={cpu} VCPU=4 MEMORY=512 LABELS=prod NIC=[NETWORK_ID=0]"
        vms[f"shop-{number}"] = demo.call("vm.allocate", text, False)
    admin = visit(demo.url_of(demo.followers()[0]), demo.session)
    page = admin.page
    dialog = page.get_by_role("dialog")
    admin.go("vms?search=shop", "shop-5")
    loads = page.locator("td[data-label='CPU use'] small")
    expect(loads.filter(has_not_text="0.00")).to_have_count(6, timeout=120_000)
    admin.button("CPU use").click()
    expect(page.locator("th[aria-sort=descending]")).to_have_text("CPU use")
    expect(page.locator("main")).to_have_attribute("aria-busy", "false")
    cores = [float(text.split()[0]) for text in loads.all_inner_texts()]
    assert cores == sorted(cores, reverse=True)
    assert cores[0] > cores[-1]
    page.set_viewport_size({"width": 390, "height": 800})
    expect(page.locator("tbody tr").nth(3)).to_be_in_viewport(ratio=1)
    check(admin, "busiest")

    table = page.locator("table").bounding_box()
    page.locator("td.lead input").first.check()
    admin.sees("1 VM selected")
    assert page.locator("table").bounding_box()["y"] == table["y"]
    order = page.locator(NAMES).all_inner_texts()
    demo.call("vm.rename", vms[order[3]], "elsewhere")
    admin.sees("have left this page")
    expect(page.locator(NAMES)).to_have_text(order)
    for name in order[1:3]:
        page.get_by_label(f"Select {name}").check()
    demo.call("vm.lock", vms[order[2]], 2)
    check(admin, "selected")

    def host_of(name):
        return re.findall("<HOSTNAME>(.*?)<", demo.call("vm.info", vms[name]))[-1]

    before = {name: host_of(name) for name in order[:3]}
    admin.button("Migrate").click()
    expect(dialog.locator("li", has_text=order[2])).to_contain_text("locked")
    admin.answer("Host", before[order[0]], dialog)
    expect(dialog.locator("li", has_text=order[0])).to_contain_text("already on this host")
    admin.answer("Host", "Chosen by the scheduler", dialog)
    expect(admin.button("Migrate 2 VMs")).to_be_visible()
    check(admin, "migrate")
    admin.button("Migrate 2 VMs").click()
    expect(dialog.locator("li", has_text="Done")).to_have_count(2)
    assert [host_of(name) != host for name, host in before.items()] == [True, True, False]
    admin.button("Close").click()

    page.locator("tr", has_text=order[0]).get_by_role("link", name=host_of(order[0])).click()
    admin.sees("CPU booked")
    admin.button("Memory use").click()
    page.get_by_label(f"Select {order[0]}").check()
    check(admin, "host")
    admin.button("Set restart policy").click()
    admin.answer("If the host fails", "Restart on another host", dialog)
    admin.button("Set restart policy for 1 VM").click()
    admin.sees("1 of 1 accepted", "dialog")
    assert re.search(r"(?i)<HA_POLICY>[^/]*restart", demo.call("vm.info", vms[order[0]]))


def test_a_vm_is_found_and_shared_with_a_colleague(demo, visit):
    for name in ("dana", "emil"):
        demo.call("user.allocate", name, "a-secret", "core", [1])
    text = "NAME=staff VN_MAD=bridge AR=[TYPE=IP4, IP=10.9.0.1, SIZE=40]"
    nic = f"NETWORK_ID={demo.call('vn.allocate', text, -1)}"
    wiki = demo.run_vm("wiki", "dana:a-secret", f"NIC=[{nic}, IP=10.9.0.2]")
    demo.run_vm("team-docs", "dana:a-secret", f"NIC=[{nic}, IP=10.9.0.21]")
    dana = visit(demo.url, "dana:a-secret")
    names = dana.page.locator(NAMES)
    for search in (f"#{wiki}", "10.9.0.2"):
        dana.go("vms", "team-docs")
        dana.page.get_by_role("searchbox").fill(search)
        expect(names).to_have_text(["wiki"])
    names.click()
    dana.page.locator("summary", has_text="More").click()
    dana.fill_in("Edit description and labels", {"Labels": "team docs, prod"})
    dana.page.get_by_role("link", name="team docs").click()
    expect(names).to_have_text(["wiki"])
    names.click()

    emil = visit(demo.url, "emil:a-secret")
    emil.go("vms", "No virtual machines yet")
    dialog = dana.page.get_by_role("dialog")
    dana.button("Share").click()
    dana.answer("Access", "View and operate", dialog)
    dana.sees("terminate it", "dialog")
    check(dana, "share")
    dialog.get_by_role("button", name="Share").click()
    dana.sees("Shared withgroup users")
    check(dana, "shared")
    emil.page.get_by_role("link", name="wiki").click()
    expect(emil.button("Share")).to_be_visible()
    dana.fill_in("Share", {"Access": "No access"})
    emil.sees("Not available")
