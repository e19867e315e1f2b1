"""Real servers: protected credentials in a federation, a standby, a restore and an import."""

import hashlib
import shutil
from contextlib import ExitStack

import pyone
import pytest

from lab.opennebula import Database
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
    def start_zone(name):
        site = Site(tmp_path / name, "")
        stack.callback(site.down)
        MixedZone(site.directory, 1).start_missing(PRESENT)
        return site

    return start_zone


def add_ann(site):
    site.one.user.allocate("ann", PASSWORD, "core")
    site.one.user.login("ann", TOKEN, -1, 1)


def protect(site, code=0):
    return site.run("onezone", "protect-credentials", code=code)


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


def test_a_federation_is_protected_from_any_zone(start):
    master, slave, late = start("west"), start("east"), start("north")
    assert "Older backups" in protect(late)
    join(slave, master)
    add_ann(slave)
    assert "other zones follow" in protect(slave)
    assert slave.report()["credentials"] == "protected"
    join(late, master)
    for site in (master, slave, late):
        assert_protected(site)


def test_a_standby_without_the_key_follows_and_takes_over_with_it(tmp_path, stack):
    sites = Sites(tmp_path, stack)
    primary = sites.primary()
    add_ann(primary)
    standby = sites.standby()
    assert "read-only standby" in protect(standby, code=255)
    protect(primary)
    assert_hidden(standby)
    assert "one_key" in standby.run("onezone", "promote", 0, "--drill", code=255)
    for key in primary.directory.rglob("one_key"):
        shutil.copy(key, standby.directory / key.relative_to(primary.directory))
    standby.down()
    standby.up()
    primary.run("onezone", "handover", 0)
    standby.run("onezone", "promote", 0)
    assert_protected(standby)


def test_an_import_is_protected_and_a_restore_has_its_backups_state(start, tmp_path):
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
    site.run("onedb", "backup", tmp_path / "plain.bck")
    protect(site)
    assert_protected(site)
    site.run("onezone", "activate", 0)
    site.run("onedb", "backup", tmp_path / "protected.bck")

    for state in ("plain", "protected"):
        site.down()
        (site.directory / "one_auth").write_text(f"oneadmin:after-{state}")
        site.run("onedb", "restore", tmp_path / f"{state}.bck", "-f", "--first-server")
        site.up()
        assert site.report()["credentials"] == state
        protect(site)
        assert_protected(site)
    assert "Total errors found: 0" in site.run("onedb", "fsck")
    assert "stored credentials" not in site.run("onezone", "check")
