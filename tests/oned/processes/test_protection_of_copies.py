"""Real servers: protected credentials in a federation, a standby, a restore and an import."""

import hashlib
import time
from contextlib import ExitStack

import pyone
import pytest

from lab.opennebula import Database
from oned.server.probes.credentials import PAUSE_SECONDS
from tests.oned.processes.machines import until
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.oned.processes.sites import Site, Sites

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

PASSWORD = "password-of-ann"
TOKEN = "0123456789abcdef" * 4


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def start(tmp_path, stack):
    def start_zone(name, *, is_protected=True):
        site = Site(tmp_path / name, "")
        stack.callback(site.down)
        zone = MixedZone(site.directory, 1)
        zone.start_missing(PRESENT) if is_protected else zone.found_unprotected()
        return site

    return start_zone


def add_ann(site):
    site.one.user.allocate("ann", PASSWORD, "core")
    site.one.user.login("ann", TOKEN, -1, 1)


def join(slave, master, code=0):
    token = master.one.federation.invite(slave.directory.name, 600)
    auth = master.directory / "one_auth"
    return slave.run("onezone", "federation", "join", token, "--master-auth", auth, code=code)


def assert_hidden(site):
    until(lambda: site.report().get("credentials") == "protected", "it is protected")
    passwords = (PASSWORD, site.session.partition(":")[2])
    secrets = (TOKEN, *(hashlib.sha256(password.encode()).hexdigest() for password in passwords))
    tables = site.rows()
    assert [name for name in tables if any(secret in str(tables[name]) for secret in secrets)] == []


def assert_protected(site):
    assert_hidden(site)
    for secret in (PASSWORD, TOKEN):
        ann = pyone.OneServer(site.leader()["endpoint"], f"ann:{secret}")
        assert ann.user.info(-1).NAME == "ann"
        ann("close")()


def test_a_federation_is_protected_once_its_last_zone_has_level_9(start):
    master, slave = start("west", is_protected=False), start("east", is_protected=False)
    join(slave, master)
    add_ann(slave)
    slave.one.zone.holdlevel(slave.report()["zone_id"], False)
    until(lambda: "would spread to zone 0" in str(slave.report()["problems"]), "the slave waits")
    assert master.report()["credentials"] == slave.report()["credentials"] == "plain"
    MixedZone(master.directory, 1).protect()
    join(late := start("north"), master)
    for site in (master, slave, late):
        assert_protected(site)


def test_a_standby_takes_over_with_protected_credentials(tmp_path, stack):
    sites = Sites(tmp_path, stack)
    primary = sites.primary()
    standby = sites.standby()
    add_ann(primary)
    primary.run("onezone", "handover", 0)
    standby.run("onezone", "promote", 0)
    assert_protected(standby)


def test_an_import_is_protected_once_it_is_active(start, tmp_path):
    old = Database()
    old.user("ann", PASSWORD)
    old.write_sqlite(tmp_path / "old.db")
    site = start("zone")
    site.down()
    (key := site.directory / "one_key").write_text(old.one_key)
    (site.directory / "one_auth").write_text("oneadmin:opennebula")
    site.run("onedb", "import", tmp_path / "old.db", "-f", "--one-key", key)
    site.up()
    site.one.user.login("ann", TOKEN, -1, 1)
    time.sleep(3 * PAUSE_SECONDS)
    assert site.report()["credentials"] == "plain", "it may return to OpenNebula"
    site.run("onezone", "activate", 0)
    assert_protected(site)
    site.run("onedb", "backup", tmp_path / "protected.bck")

    site.down()
    (site.directory / "one_auth").write_text("oneadmin:after-the-restore")
    site.run("onedb", "restore", tmp_path / "protected.bck", "-f", "--first-server")
    site.up()
    assert_protected(site)
    assert "Total errors found: 0" in site.run("onedb", "fsck")
    assert "stored credentials" not in site.run("onezone", "check")
