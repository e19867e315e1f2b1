"""Chromium logs in with a second factor on three servers, while leaders die."""

from signal import SIGKILL

import pytest
from lxml.etree import fromstring
from playwright.sync_api import expect

from lab.cloudlab.cloud import settle
from oned.cli.client import Client, ClientError
from tests.console.visit import Visit
from tests.oned.console.authenticator_app import IN_SUNSTONE, SECRET, code

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def tab(chromium):
    """Give a user's password in a new browser profile."""
    visits = []

    def start(url, user):
        visits.append(it := Visit(chromium.new_page(), url))
        it.page.goto(url)
        it.page.get_by_label("User").fill(user)
        it.page.get_by_label("Password").fill("a-secret")
        it.button("Log in").click()
        expect(it.page.get_by_label("Code from")).to_be_visible()
        return it

    yield start
    for each in visits:
        each.page.context.close()
    assert [fault for each in visits for fault in each.faults] == []


def enter(visit, typed, refusal=""):
    visit.page.get_by_label("Code from").fill(typed)
    visit.button("Verify").click()
    if refusal:
        visit.sees(refusal)
    else:
        expect(visit.page.get_by_label("Code from")).to_have_count(0)
        expect(visit.button("Log out")).to_be_visible()


def test_a_code_works_once_whichever_leader_dies(demo, tab):
    demo.add_tenant("ann")
    uid = fromstring(demo.call("user.info", -1, session="ann:a-secret")).findtext("ID")
    demo.call("user.update", int(uid), IN_SUNSTONE, 1)
    ann = tab(demo.url, "ann")
    ann.inspect("code")
    demo.send(SIGKILL, demo.leader())
    enter(ann, code())

    demo.start()
    ann, again = (tab(demo.url_of(it), "ann") for it in demo.followers())
    enter(ann, used := code(ahead=30))
    demo.send(SIGKILL, demo.leader())
    enter(again, used, "This code has been used")
    enter(again, code(ahead=-90), "This code is wrong, or has expired")
    demo.start()


def test_a_member_enrols_and_gets_a_token(demo, tab):
    demo.add_tenant("bea")
    gid = fromstring(demo.call("user.info", -1, session="bea:a-secret")).findtext("GID")
    demo.call("group.update", int(gid), "REQUIRE_SECOND_FACTOR=YES", 1)
    bea = tab(demo.url, "bea")
    bea.inspect("enrolment")
    secret = bea.page.locator(".key").inner_text().replace(" ", "")
    recovery = bea.page.locator(".recovery li").first.inner_text()
    enter(bea, code(secret))

    bea = tab(demo.url, "bea")
    enter(bea, recovery)
    bea.go("account", "Unused recovery codes: 9")
    bea.inspect("account-with-factor")
    bea.confirm("Create token")
    session = bea.page.locator("dialog .key").inner_text()
    bea.inspect("token")
    assert "<NAME>bea<" in demo.call("user.info", -1, session=session)
    logs = "".join(log.read_text() for log in demo.directory.glob("*/*.log"))
    assert not any(it in logs for it in (SECRET, secret, recovery, session.partition(":")[2]))


def test_a_user_sets_one_up_and_removes_it(demo, visit):
    cy = visit(demo.url, demo.add_tenant("cy"))
    cy.go("account", "Second factor")
    cy.button("Set up a second factor").click()
    secret = cy.page.locator("dialog .key").inner_text().replace(" ", "")
    cy.inspect("enrolment-dialog")
    enter(cy, code(secret))
    cy.sees("Unused recovery codes: 10")
    cy.confirm("Reset second factor")
    expect(cy.button("Log in")).to_be_visible()
    expect(cy.page.get_by_role("dialog")).to_have_count(0)


def test_a_code_works_once_in_a_federation_and_without_its_master(demo, tab):
    demo.python("-m", "oned", "demo", "--zones", "2", "--dir", str(demo.directory))
    (slave,) = fromstring(demo.call("zonepool.info")).xpath("ZONE[ID != 0]")
    url = slave.findtext("TEMPLATE/ENDPOINT").replace("/RPC2", "/console/")
    for name in ("dee", "eve"):
        demo.call(
            "user.update", demo.call("user.allocate", name, "a-secret", "core"), IN_SUNSTONE, 1
        )
    follower = Client(slave.findtext("TEMPLATE/ENDPOINT"), "eve:a-secret")

    def slave_lacks_her_factor():
        try:
            return follower.call("one.user.info", -1)
        except ClientError as error:
            return "needs a second factor" not in str(error)

    settle(slave_lacks_her_factor)
    dee, again = tab(demo.url, "dee"), tab(url, "dee")
    enter(dee, used := code(ahead=30))
    enter(again, used, "This code has been used")
    demo.send(SIGKILL, *demo.zone.servers)
    eve, again = tab(url, "eve"), tab(url, "eve")
    enter(eve, used := code(ahead=30))
    enter(again, used, "This code has been used")
