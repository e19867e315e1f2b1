"""Logins to a protected zone of three servers, and oneadmin's way back in."""

import base64
import hashlib
import json
import os
import subprocess
import sys
import xmlrpc.client
from pathlib import Path

import msgspec
import pytest

from oned.cli.client import Client, ClientError
from oned.cli.toolkit.outages import through_outages
from oned.server.admin_reset import PATH, ResetRequest
from tests.oned.processes.mixed_zone import MixedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

USERS = 32
FACTOR = "SUNSTONE=[TMP_TWO_FACTOR_AUTH_SECRET=JBSWY3DPEHPK3PXP]"
"""An enrolment that was begun: oneadmin cannot complete one."""


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    running = MixedZone(tmp_path_factory.mktemp("reset") / "zone")
    try:
        running.found_unprotected()
        for number in range(USERS):
            call(running, "one.user.allocate", f"user-{number}", "a-secret", "core", [0])
        running.protect("converting")
        leader = running.leader()
        assert running.status(leader)["credentials"] == "converting"
        running.kill(leader)
        running.up()
        running.until(
            lambda: running.status(running.leader())["credentials"] == "protected", "it is done"
        )
        yield running
    finally:
        running.down()


def call(zone, *request, session=None):
    return Client(zone.leader()["endpoint"], session or zone.session, 60).call(*request)


def succeeds(zone, *request, session=None):
    try:
        call(zone, *request, session=session)
    except ClientError:
        return False
    return True


def reset(zone, login, *options):
    """Run the command on a follower, with this line in one_auth."""
    home = zone.directory / zone.order(2)[0]
    auth = zone.directory / "one_auth"
    auth.write_text(f"{login}\n")
    return subprocess.run(
        [sys.executable, "-m", "oned", "reset-admin", "-c", home / "oned.conf", *options],
        env=os.environ | {"ONED_VAR": home / "var", "ONE_AUTH": auth},
        capture_output=True,
        text=True,
        check=False,
    )


def test_a_failover_has_left_no_password_unconverted(zone):
    assert call(zone, "one.userpool.info").count("$argon2id$") == USERS + 1


def test_any_request_to_a_follower_may_be_a_passwords_first(zone):
    endpoint = zone.named(zone.order(2)[0])["endpoint"]
    with xmlrpc.client.ServerProxy(endpoint) as proxy:
        assert proxy.one.user.allocate("user-0:a-secret", "bob", "his own word", "core")[0]
        large = f'NAME=large A="{"a" * 100_000}"'
        assert proxy.one.template.allocate("user-1:a-secret", large)[0]
        batch = xmlrpc.client.MultiCall(proxy)
        for session in ("bob:his own word", "user-2:wrong", "user-2:a-secret"):
            batch.one.user.info(session, -1)
        assert [answer[0] for answer in batch()] == [True, False, True]
    login = {"Authorization": f"Basic {base64.b64encode(b'user-3:a-secret').decode()}"}
    with Client(endpoint, "", 60).answer("GET", "/backup", None, login) as response:
        assert response.status == 200


def test_a_request_without_a_permit_changes_nothing(zone):
    body = msgspec.json.encode(ResetRequest("server-0", "oneadmin", "other", True, "nonce"))
    with Client(zone.leader()["endpoint"], "").answer("POST", PATH, body, {}) as response:
        assert response.status == 403
    assert succeeds(zone, "one.user.info", 0)


def test_a_forgotten_password_is_replaced_and_the_factor_stays(zone):
    former = zone.session
    token = call(zone, "one.user.login", "oneadmin", "", -1)
    call(zone, "one.user.update", 0, FACTOR, 1)
    assert "another user" in reset(zone, "ann:a-secret").stderr
    assert reset(zone, "oneadmin:grüne Äpfel: sauer").stderr == ""
    shown = call(zone, "one.user.info", 0)
    assert "$argon2id$" in shown
    assert "TWO_FACTOR" in shown
    for session in (former, f"oneadmin:{token}"):
        assert not succeeds(zone, "one.user.info", 0, session=session)
    (line,) = [it for it in call(zone, "one.zone.audit").splitlines() if "resetadmin" in it]
    assert json.loads(line)["parameters"]["from"] == zone.order(2)[0]
    assert "sauer" not in line
    assert not list(zone.directory.rglob(".reset-admin-*"))


def test_passwdsearch_finds_a_salted_password(zone):
    digest = hashlib.sha256(zone.session.partition(":")[2].encode()).hexdigest()
    call(zone, "one.user.allocate", "ann", "another password", "core")
    login = {"ONE_XMLRPC": zone.leader()["endpoint"], "ONE_AUTH": zone.directory / "one_auth"}
    command = [Path(sys.executable).with_name("oneuser"), "passwdsearch", "core", digest, "--csv"]
    lines = subprocess.check_output(command, env=os.environ | login, text=True).splitlines()
    assert [line.split(",")[1] for line in lines[1:]] == ["oneadmin"]


def test_password_factor_and_key_are_all_lost(zone):
    call(zone, "one.user.update", 0, FACTOR, 1)
    zone.down()
    keys = list(zone.directory.rglob("one_key"))
    assert keys
    for key in keys:
        key.write_text("0" * 64)
    zone.up()
    assert reset(zone, "oneadmin:a new start", "--second-factor").stderr == ""
    assert "TWO_FACTOR" not in call(zone, "one.user.info", 0)
    through_outages(lambda: call(zone, "one.zone.adoptkey", 0, "", True))
    token = call(zone, "one.user.login", "oneadmin", "", 60)
    assert succeeds(zone, "one.user.info", 0, session=f"oneadmin:{token}")
