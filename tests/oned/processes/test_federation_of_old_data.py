"""Zones federate with data from OpenNebula, and from their own backups."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from lab.opennebula import Database
from lab.opennebula.federation import add_zone, oned_conf, slave_of
from oned.cli.server import local_zone
from tests.oned.processes.federated import Zone, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

ALL_VMS = ("vmpool.info", -2, -1, -1, -1)
RUNNING = "VM[STATE=3 and LCM_STATE=3]/UNAME"


class Single(Zone):
    """A zone of one server, and ``onedb`` on that server's machine."""

    def __init__(self, directory):
        super().__init__(directory, 1)
        self.conf = directory / "server-0" / "oned.conf"

    def onedb(self, *words):
        """Run a command while the server is stopped."""
        managed = local_zone.LocalZone(self.directory)
        assert managed.load()
        server = managed.servers["server-0"]
        variables = server.environment(
            auth_file=managed.auth_file, zone_endpoint=server.shared_endpoint, bootstrap=""
        )
        return subprocess.run(
            [Path(sys.executable).with_name("onedb"), *words, "-c", self.conf],
            env=variables, capture_output=True, text=True, timeout=120, check=True,
        ).stdout  # fmt: skip

    def back_up(self, path):
        self.run("onedb", "backup", path, "-s", self.conf.with_name("var") / "one.db")

    def restore(self, path):
        self.down()
        self.onedb("restore", path, "-f", "--first-server")
        self.up()

    def join(self, master, name="east"):
        token = master.run("onezone", "federation", "invite", name).strip()
        auth = master.directory / "one_auth"
        return self.run("onezone", "federation", "join", token, "--master-auth", auth)

    def position(self):
        return self.texts("*[self::EPOCH or self::INDEX or self::COPYING]", "federation.status")

    def expect_nothing_to_repair(self):
        before = self.last_change()
        assert self.run("onedb", "fsck", "--repair").splitlines() == [
            f"Total errors {what}: 0" for what in ("found", "repaired", "unrepaired")
        ]
        assert self.last_change() == before


@pytest.fixture
def started(tmp_path):
    """Start zones of one server, which are stopped after the test."""
    made = []

    def start(name):
        made.append(zone := Single(tmp_path / name))
        zone.up()
        return zone

    yield start
    for zone in made:
        zone.down()


def run_vms(zone, count, *, owner=0):
    zone.call("datastore.update", 0, "TM_MAD=dummy", 1)
    zone.call("host.allocate", "node", "dummy", "dummy", -1)
    for _ in range(count):
        zone.call("vm.chown", zone.call("vm.allocate", "CPU=0.01 MEMORY=32", False), owner, -1)
    until(lambda: len(zone.texts(RUNNING, *ALL_VMS)) == count)


def runs_of_vms(zone):
    """What a restart of a VM would change."""
    path = "VM/*[self::STATE or self::LCM_STATE or self::DEPLOY_ID or self::HISTORY_RECORDS]"
    return zone.texts(f"{path}/descendant-or-self::*", *ALL_VMS)


def test_both_zones_are_restored_from_their_backups(tmp_path, started):
    master, slave = started("west"), started("east")
    slave.join(master)
    gone = slave.call("user.allocate", "gone", "a-secret", "")
    run_vms(slave, 1, owner=gone)
    slave.back_up(tmp_path / "east.bck")
    master.call("user.delete", gone)
    master.call("user.allocate", "kept", "a-secret", "")
    master.back_up(tmp_path / "west.bck")
    lost = slave.call("user.allocate", "lost", "a-secret", "")

    slave.restore(tmp_path / "east.bck")
    until(lambda: slave.position() == master.position())
    assert slave.users() == ["kept", "lost", "oneadmin", "serveradmin"]

    master.restore(tmp_path / "west.bck")
    master.run("onezone", "federation", "resume", "--roll-back", "--yes")
    until(lambda: slave.position() == master.position())
    assert slave.texts("EPOCH", "federation.status") == ["2"]
    assert slave.call("user.allocate", "new", "a-secret", "") > lost
    assert slave.users() == master.users() == ["kept", "new", "oneadmin", "serveradmin"]
    (objects,) = slave.texts("LOST_WRITE/OBJECTS", "federation.report")
    assert f"user_pool {lost} (lost)" in objects

    for zone in (master, slave):
        zone.expect_nothing_to_repair()
    assert slave.texts("ORPHAN/UID", "federation.report") == [str(gone)]
    assert slave.texts(RUNNING, *ALL_VMS) == ["gone"]

    # Damage in a shared row is the master's to repair.
    slave.down()
    with closing(sqlite3.connect(slave.conf.with_name("var") / "one.db")) as file, file:
        file.execute("DELETE FROM object_references WHERE relation = 'GROUP/USERS'")
    slave.up()
    said = slave.run("onedb", "fsck", "--repair")
    assert "This is shared: check the master zone" in said
    assert "Total errors repaired: 0" in said


def move_in(zone, source, zone_id):
    source.write_sqlite(zone.directory / "old.db")
    for name, text in (
        ("old.conf", oned_conf(zone_id)),
        ("one_key", source.one_key),
        ("one_auth", "oneadmin:opennebula"),
    ):
        (zone.directory / name).write_text(text)
    zone.down()
    options = ("--one-key", zone.directory / "one_key", "--old-config", zone.directory / "old.conf")
    assert f"'onezone activate {zone_id}'" in zone.onedb(
        "import", zone.directory / "old.db", "-f", *options
    )
    zone.up()
    zone.run("onezone", "activate", zone_id)


def test_a_federation_of_opennebula_moves_in(started):
    old = Database()
    ana, east = old.user("ana", "secret"), add_zone(old, "east")
    old_east = slave_of(old)
    old_east.vm("web", host=old_east.host("node", vm_mad="dummy"), owner=ana)
    old_east.user("stray", "secret")
    master, slave = started("west"), started("east")
    move_in(master, old, 0)
    move_in(slave, old_east, east)
    runs = runs_of_vms(slave)

    token = master.run("onezone", "federation", "invite", "other").strip()
    assert "invite east'" in slave.run("onezone", "federation", "join", token, code=255)
    said = slave.join(master)
    assert f"Zone {east} is a slave" in said
    assert "See 'onezone federation report'" in said
    assert "user 3 (stray): not in the master" in slave.run("onezone", "federation", "report")
    assert slave.users() == master.users() == ["ana", "oneadmin", "serveradmin"]
    assert slave.texts("SERVER_POOL/SERVER/NAME", "zone.info", east) == ["server-0"]
    assert (runs_of_vms(slave), slave.texts(RUNNING, *ALL_VMS)) == (runs, ["ana"])
    assert "web" in master.run("onevm", "list", "--zone", "east")
    for zone in (master, slave):
        zone.expect_nothing_to_repair()
