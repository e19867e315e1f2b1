"""Chromium signs on through a real Keycloak, set up by the commands and settings of the manual."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from signal import SIGKILL

import pytest

from lab import history
from lab.keycloak import Keycloak
from lab.processes import wait_until
from oned.cli.client import ApiError
from tests.console.visit import Visit

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(1200)]

PAGE = history.ROOT / "docs/how-to/single-sign-on.md"
BUTTON = "Log in with Example ID"
GROUP_OF = {"carol": "developers", "alice": "developers", "dave": "R&D's team", "erin": "admins"}
REALM = {
    "realm": "staff",
    "enabled": True,
    "groups": [{"id": name, "name": name} for name in sorted({*GROUP_OF.values()})],
    "users": [
        {
            "id": f"id-{name}",
            "username": name,
            "enabled": True,
            "firstName": name,
            "lastName": "Example",
            "email": f"{name}@example.org",
            "credentials": [{"type": "password", "value": "secret"}],
            "groups": [group],
        }
        for name, group in GROUP_OF.items()
    ],
}
"""What the company has before it reads the manual: people and groups, but no client."""


class Administrator:
    """Reads the manual, and has a shell with the tools of Keycloak and of the zone."""

    def __init__(self, demo, keycloak, folder):
        self._folder = folder
        self._examples = {
            "https://id.example.org": keycloak.url,
            "https://cloud.example.org/console/": demo.url,
            "/etc/one/auth": str(folder),
        }
        self._environment = os.environ | {
            "PATH": f"{keycloak.programs}:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "ONE_XMLRPC": demo.url.replace("/console/", "/RPC2"),
            "ONE_AUTH": str(demo.zone.auth_file),
        }

    def read(self, heading):
        """Return the first code block below a heading, with the test's addresses and folder."""
        block = re.search(rf"# {heading}\n.*?```\w*\n(.*?)```", PAGE.read_text(), re.DOTALL)[1]
        for example, own in self._examples.items():
            block = block.replace(example, own)
        return block

    def run(self, script, *, may_fail=False):
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=self._folder,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert may_fail or done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def find_refusal(self, name):
        """Wait until the manual's command shows a person's refusal, and return its parameters."""
        command = f"{self.read('Refused users').strip()} | grep id-{name}"
        wait_until(lambda: self.run(command, may_fail=True), "audited")
        return json.loads(self.run(command))["parameters"]


@pytest.fixture(scope="module")
def keycloak(tmp_path_factory):
    server = Keycloak(tmp_path_factory.mktemp("keycloak"))
    try:
        server.start()
        yield server
    finally:
        server.process.end()


@pytest.fixture(scope="module")
def admin(keycloak, demo, tmp_path_factory):
    folder = tmp_path_factory.mktemp("administrator")
    admin = Administrator(demo, keycloak, folder)
    demo.send(SIGKILL, *demo.zone.servers)
    (folder / "realm.json").write_text(json.dumps(REALM))
    login, recipe = admin.read("Keycloak").split("\n", 1)
    admin.run(f"{login}\nkcadm.sh create realms -f realm.json\n{recipe}")
    for name in demo.zone.servers:
        with (demo.directory / name / "oned.conf").open("a") as file:
            file.write(admin.read("On bare metal"))
    demo.start()
    admin.run(admin.read("Map groups"))
    yield admin
    logs = "".join(log.read_text() for log in demo.directory.glob("*/*.log"))
    assert (folder / "oidc_secret").read_text().strip() not in logs
    assert "eyJ" not in logs


@pytest.fixture
def sign_on(admin, chromium, demo, keycloak):
    """Log in at Keycloak with a new browser profile, and expect a text in the console."""
    visits = []

    def run(name, expected="Create token"):
        visit = Visit(chromium.new_page(), demo.url)
        visits.append(visit)
        visit.go("account", BUTTON)
        visit.button(BUTTON).click()
        visit.page.wait_for_url(f"{keycloak.url}/**")
        visit.page.locator("#username").fill(name)
        visit.page.locator("#password").fill("secret")
        visit.button("Sign In").click()
        visit.sees(expected)
        return visit

    yield run
    for visit in visits:
        visit.page.context.close()
        assert [fault for fault in visit.faults if not fault.startswith(keycloak.url)] == []


def test_the_recipe_admits_a_member_of_the_mapped_group(admin, sign_on):
    sign_on("carol")
    assert "<GNAME>dev<" in admin.run("oneuser show carol --xml")


def test_the_recorded_command_links_an_existing_account(admin, demo, sign_on):
    uid = demo.call("user.allocate", "alice", "her-old-password", "core", [1])
    sign_on("alice", "id-alice; name: alice; groups: /developers").inspect("login-name-taken")
    admin.run(admin.find_refusal("alice")["link_command"])
    sign_on("alice")
    assert "<GNAME>dev<" in demo.call("user.info", uid)


def test_the_recorded_command_maps_a_group(admin, sign_on):
    sign_on("dave", "None of your groups")
    refusal = admin.find_refusal("dave")
    assert refusal["groups"] == ["/R&D's team"]
    admin.run(*refusal["map_commands"])
    sign_on("dave")


def test_losing_the_last_group_ends_rights_logins_and_tokens(admin, demo, sign_on):
    demo.call("group.update", 0, "OIDC_GROUP=/admins", 1)
    earlier = sign_on("erin")
    session = f"erin:{demo.call('user.login', 'erin', '', 3600)}"
    assert "<GNAME>oneadmin<" in demo.call("user.info", -1, session=session)
    admin.run("kcadm.sh delete users/id-erin/groups/admins -r staff")
    sign_on("erin", "None of your groups")
    assert "groups" not in admin.find_refusal("erin")["claims"]
    with pytest.raises(ApiError, match="authenticated"):
        demo.call("user.info", -1, session=session)
    earlier.sees(BUTTON)
    assert "<ID>0<" not in admin.run("oneuser show erin --xml")


def test_the_first_login_after_a_change_of_algorithm_works(admin, sign_on):
    admin.run("kcadm.sh update realms/staff -s defaultSignatureAlgorithm=ES384")
    sign_on("carol")


def test_the_check_reports_a_dead_keycloak(admin, keycloak):
    def is_reported():
        return "OpenID Connect provider" in admin.run("sleep 2; onezone check", may_fail=True)

    assert not is_reported()
    keycloak.process.end()
    wait_until(is_reported, "reported", 120)
