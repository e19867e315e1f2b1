"""An open page while leaders die, the quorum is lost, and answers go missing."""

import time
from signal import SIGCONT, SIGKILL, SIGSTOP

import pytest
from playwright.sync_api import expect

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(400)]

CARRY_ON_SECONDS = 2

_HAS_NEW_LEADER = """(old) => !document.querySelector(".banner").textContent
  && ![undefined, old].includes(document.querySelector(".server.leader")?.dataset.name)"""


@pytest.fixture(autouse=True)
def healed(demo):
    yield
    demo.send(SIGCONT, *demo.zone.servers)
    demo.start()


def test_a_page_outlives_the_leader_that_serves_it(demo, visit):
    admin = visit(demo.url, demo.session)
    admin.go("zone", "serves this page")
    page = admin.page
    own = page.locator(".server", has_text="serves this page")
    if (name := own.get_attribute("data-name")) != demo.leader():
        own.get_by_role("button").click()
        page.get_by_role("dialog").get_by_role("button", name="Make leader").click()
    expect(page.locator(".server.leader")).to_have_attribute("data-name", name)
    admin.has_state("Healthy")
    page.evaluate("window.isSamePage = true")

    killed = time.monotonic()
    demo.send(SIGKILL, name)
    page.wait_for_function(_HAS_NEW_LEADER, arg=name, polling=20)
    seconds = time.monotonic() - killed
    print(f"the page shows the new leader after {seconds:.2f} s")
    assert seconds < CARRY_ON_SECONDS

    admin.sees(f"{demo.leader()} won term")
    admin.sees(f"{name} is down, fenced or cut off")
    admin.inspect("zone-degraded")
    admin.go("vms/0", "demo-vm-0")
    admin.confirm("Power off")
    admin.has_state("Powered off")
    assert page.evaluate("window.isSamePage")


def test_without_a_quorum_one_can_log_in_and_read_the_runbook(demo, visit):
    survivor, other = demo.followers()
    demo.send(SIGKILL, demo.leader(), other)
    admin = visit(demo.url, demo.session)
    admin.sees("The zone refuses changes")
    admin.sees("This server has no leader")
    admin.inspect("zone-no-quorum")
    admin.page.get_by_role("link", name="Runbook").first.click()
    admin.sees("OneZoneQuorumLost")
    admin.go("vms/1", "demo-vm-1")
    admin.confirm("Power off")
    admin.sees("Waiting for the zone to have a leader", "dialog")
    admin.sees("The zone cannot take changes now", "dialog")
    admin.button("Cancel").click()
    demo.start()
    expect(admin.page.locator(".banner")).to_be_empty()
    admin.has_state("Running")
    admin.go("zone", survivor)
    admin.has_state("Healthy")


def test_an_action_of_a_leader_that_loses_its_quorum_is_carried_out_once(demo, visit):
    vm, followers = demo.run_vm("doubtful"), demo.followers()
    admin = visit(demo.url_of(demo.leader()), demo.session)
    admin.go(f"vms/{vm}", "doubtful")

    def stop_followers(route):
        demo.send(SIGSTOP, *followers)
        route.continue_()

    admin.page.route("**/submit", stop_followers, times=1)
    admin.confirm("Reboot")
    admin.sees("The answer was lost", "dialog")
    demo.send(SIGCONT, *followers)
    admin.sees("Done", "#notices")
    assert demo.call("vm.log", vm).count("reboot by") == 1


@pytest.mark.parametrize("arrives", [True, False])
def test_a_creation_whose_answer_is_lost_makes_one_vm(demo, visit, arrives):
    admin, name = visit(demo.url, demo.session), f"lost-{arrives}"

    def lose(route):
        if arrives:
            route.fetch()
            demo.send(SIGKILL, demo.leader())
        route.abort()

    admin.page.route("**/submit", lose, times=1)
    admin.go("vms/new?template=0", "Hold it")
    admin.page.get_by_label("Name", exact=True).fill(name)
    admin.button("Create VM").click()
    expect(admin.page.locator("h1")).to_have_text(name)
    assert demo.call("vmpool.info", -2, -1, -1, -1).count(f"<NAME>{name}<") == 1
