"""Chromium logs in through a real provider, while leaders die and the provider hangs."""

import os
import re
from signal import SIGCONT, SIGKILL, SIGSTOP

import pytest
from playwright.sync_api import expect

from lab import openid
from oned.api.logins.oidc.provider import KEPT_SECONDS
from tests.console.visit import Visit
from tests.oned.console.authenticator_app import code

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(400)]

PEOPLE = {
    f"id-{name}": {"preferred_username": name, "groups": ["developers"]}
    for name in ("carol", "dave", "erin", "oneadmin")
}
BUTTON = "Log in with Example ID"


@pytest.fixture(scope="module")
def provider(demo, tmp_path_factory):
    home = tmp_path_factory.mktemp("provider")
    provider = openid.Provider(home, [demo.url, *map(demo.url_of, demo.zone.servers)], PEOPLE)
    (secret := home / "secret").write_text(openid.SECRET)
    demo.call("group.update", demo.call("group.allocate", "dev"), "OIDC_GROUP=developers", 1)
    demo.send(SIGKILL, *demo.zone.servers)
    for name in demo.zone.servers:
        with (demo.directory / name / "oned.conf").open("a") as file:
            file.write(
                f'OIDC = [ ISSUER = "{provider.issuer}", CLIENT_SECRET_FILE = "{secret}",'
                f' CA_FILE = "{provider.ca_file}", LABEL = "Example ID" ]\n'
            )
    try:
        provider.start()
        yield provider
    finally:
        provider.process.end()
    logs = "".join(log.read_text() for log in demo.directory.glob("*/*.log"))
    assert not re.search(r"s3cret|eyJ|code=", logs)


@pytest.fixture
def stranger(chromium, demo, provider):
    """A new browser profile, in front of a whole zone."""
    demo.start()
    visit = Visit(chromium.new_page(ignore_https_errors=True), demo.url)
    yield visit
    visit.page.context.close()
    assert [it for it in visit.faults if not it.startswith(provider.issuer)] == []


def authorize(visit, name, before_return=lambda: None):
    page = visit.page
    visit.button(BUTTON).click()
    page.locator("[name=login]").fill(f"id-{name}")
    page.locator("[name=password]").fill("any")
    page.keyboard.press("Enter")
    visit.button("Continue").wait_for()
    before_return()
    visit.button("Continue").click()


def test_a_login_outlives_the_server_that_began_it_and_gives_a_token(demo, stranger):
    page, leader, killed = stranger.page, demo.leader(), []

    def begin_at_the_leader(route):
        headers = route.request.headers | {"X-Forwarded-Host": demo.url.split("/")[2]}
        route.fulfill(
            response=route.fetch(url=f"{demo.url_of(leader)}sign-on/begin", headers=headers)
        )
        killed.append(leader)

    page.route("**/sign-on/begin", begin_at_the_leader, times=1)
    stranger.go("account", BUTTON)
    stranger.inspect("login-sign-on")
    with page.expect_request("**/sign-on/finish") as finish:
        authorize(stranger, "carol", lambda: demo.send(SIGKILL, *killed))
    stranger.sees("Your account")
    assert (killed, page.url) == ([leader], f"{demo.url}#/account")

    stranger.confirm("Create token")
    expect(page.locator("body")).to_contain_text(re.compile("carol:[0-9a-f]{64}"))
    (session,) = re.findall("carol:[0-9a-f]{64}", page.locator("body").inner_text())
    assert "<GNAME>dev<" in demo.call("user.info", -1, session=session)

    page.context.clear_cookies(name="onezone_session")
    answer = finish.value.post_data_json
    page.goto(f"{demo.url}?code={answer['code']}&state={answer['state']}")
    stranger.sees("may be old or used")
    stranger.inspect("login-sign-on-refused")


def test_a_follower_finishes_a_login_as_the_leader_dies(demo, stranger):
    leader, stranger.url = demo.leader(), demo.url_of(demo.followers()[0])

    def kill(route):
        demo.send(SIGKILL, leader)
        route.continue_()

    stranger.page.route("**/sign-on/finish", kill, times=1)
    stranger.go("account", BUTTON)
    authorize(stranger, "dave")
    stranger.sees("Your account")
    assert (demo.leader() != leader, demo.call("userpool.info").count("<NAME>dave<")) == (True, 1)


def test_a_login_begins_again_if_its_server_dies_with_the_used_code(demo, stranger):
    leader, statuses = demo.leader(), []

    def lose_the_answer(route):
        headers = route.request.all_headers() | {"X-Forwarded-Host": demo.url.split("/")[2]}
        url = f"{demo.url_of(leader)}sign-on/finish"
        statuses.append(route.fetch(url=url, headers=headers).status)
        stranger.page.context.clear_cookies(name="onezone_session")
        demo.send(SIGKILL, leader)
        route.abort()

    stranger.page.route("**/sign-on/finish", lose_the_answer, times=1)
    stranger.go("account", BUTTON)
    authorize(stranger, "erin")
    stranger.page.wait_for_url(f"{demo.url}**")
    stranger.button("Continue").click()  # This provider forgets a consent whose code came twice.
    stranger.sees("Your account")
    assert statuses == [200]


def test_oneadmin_is_not_the_providers_and_logs_in_while_that_hangs(
    demo, stranger, provider, visit
):
    stranger.url = demo.url_of(demo.followers()[0])
    stranger.go("vms", BUTTON)
    authorize(stranger, "oneadmin")
    stranger.sees("The name oneadmin belongs to another account")
    os.kill(provider.process.pid, SIGSTOP)
    try:
        stranger.url = demo.url_of(demo.leader())
        stranger.go("vms", BUTTON)
        stranger.page.wait_for_timeout(1000 * KEPT_SECONDS)  # until its description has expired
        stranger.button(BUTTON).click()
        visit(stranger.url, demo.session).sees("healthy")
        stranger.sees("Single sign-on is unavailable")
    finally:
        os.kill(provider.process.pid, SIGCONT)
    stranger.page.wait_for_timeout(1000 * KEPT_SECONDS)  # The leader keeps the failure as long.
    with stranger.page.expect_request(f"{provider.issuer}/**"):
        stranger.button(BUTTON).click()


def test_a_group_still_gets_its_second_factor(demo, stranger):
    demo.call("group.update", 100, "REQUIRE_SECOND_FACTOR=YES", 1)
    stranger.go("account", BUTTON)
    authorize(stranger, "carol")
    secret = stranger.page.locator(".key").inner_text().replace(" ", "")
    stranger.page.get_by_label("Code from").fill(code(secret))
    stranger.button("Verify").click()
    stranger.sees("Unused recovery codes: 10")
