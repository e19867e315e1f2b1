"""A real master and its slave are restored from their backups."""

import re
import shutil
from functools import partial

import pytest

from oned.cli.server.draining import show_command
from oned.config import load_config
from tests.oned.processes.backups import database, managed, onedb
from tests.oned.processes.federated import Zone, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

FIRST_USERS = ["oneadmin", "serveradmin"]


@pytest.fixture
def zones(tmp_path):
    master, slave = made = Zone(tmp_path / "west", 1), Zone(tmp_path / "east", 1)
    try:
        for zone in made:
            zone.up()
        token = master.run("onezone", "federation", "invite", "east").strip()
        auth = master.directory / "one_auth"
        slave.run("onezone", "federation", "join", "--master-auth", auth, token)
        yield made
    finally:
        for zone in made:
            if (zone.directory / "zone.json").exists():
                zone.down()


def restore(zone: Zone, source: str = "bck", *point: object) -> str:
    (server,), inside = zone.listed(), managed(zone)
    zone.down()
    environment = inside.servers[server["name"]].environment(
        auth_file=inside.auth_file, zone_endpoint=server["endpoint"], bootstrap=""
    )
    conf = zone.directory / server["name"] / "oned.conf"
    options = ("-f", "--first-server", "-c", conf)
    said = onedb("restore", zone.directory / source, *options, *point, environment=environment)
    zone.up()
    return said


def state(zone: Zone) -> dict:
    return zone.status(zone.leader())["federation"]


def test_a_restored_slave_catches_up_and_a_restored_master_rewinds_nobody(zones):
    master, slave = zones
    for zone in zones:
        onedb("backup", zone.directory / "bck", "-s", database(zone, "server-0"))
    slave.call("user.allocate", "alice", "a-secret", "")

    assert "'onezone show 100'" in restore(slave)
    config = load_config(slave.directory / "server-0" / "oned.conf")
    assert show_command(config.admin) == "onezone show 100"
    until(lambda: state(slave).get("is_in_step"))
    assert slave.users() == ["alice", *FIRST_USERS]
    assert slave.texts("SERVER_POOL/SERVER/NAME", "zone.info", 100) == ["server-0"]

    restore(master)
    until(lambda: "only zone 100" in state(master).get("waiting", ""))
    assert "federation resume" in master.run("onezone", "federation", "status")
    said = master.run("onezone", "federation", "resume", "--yes")
    assert re.search(r"user 2 \(alice\) +created +yes, unconfirmed", said)
    until(lambda: state(slave)["epoch"] == 2 and state(slave).get("is_in_step"))
    assert slave.users() == master.users() == ["alice", *FIRST_USERS]
    assert state(slave)["lost_writes"] == 0
    assert slave.call("user.allocate", "bob", "a-secret", "") == 1_600_001
    for zone in zones:
        assert "Total errors found: 0" in onedb("fsck", "-s", database(zone, "server-0"))


def test_zones_go_back_to_an_entry_of_their_archives(zones):
    master, slave = zones

    def applied(zone: Zone) -> int:
        return zone.status(zone.leader())["applied"]

    def archive(zone: Zone) -> dict:
        return zone.status(zone.leader())["archive"] or {}

    for zone in zones:
        zone.down()
        (location := zone.directory / "archive").mkdir()
        with (zone.directory / "server-0" / "oned.conf").open("a") as conf:
            conf.write(f'\nARCHIVE = [ LOCATION = "{location}", INTERVAL = 1 ]\n')
        zone.up()
    until(lambda: state(slave).get("is_in_step") and all(archive(it).get("base") for it in zones))
    assert slave.call("user.allocate", "alice", "a-secret", "") == 2
    points = {zone: applied(zone) for zone in zones}
    assert slave.call("user.allocate", "bob", "a-secret", "") == 3
    for zone in zones:
        last = applied(zone)
        listed = partial(onedb, "archive-list", zone.directory / "archive")
        until(lambda listed=listed, last=last: int(listed().split()[-2]) >= last)

    restore(slave, "archive", "--index", points[slave])
    until(lambda: state(slave).get("is_in_step"))
    assert (slave.users(), state(slave)["epoch"]) == (["alice", "bob", *FIRST_USERS], 1)

    restore(master, "archive", "--index", points[master])
    until(lambda: state(master).get("waiting"))
    said = master.run("onezone", "federation", "resume", "--roll-back", "--yes")
    assert re.search(r"user 3 \(bob\) +deleted", said)
    until(lambda: state(slave)["epoch"] == 2 and state(slave).get("is_in_step"))
    assert slave.users() == ["alice", *FIRST_USERS]
    assert "user_pool 3 (bob)" in slave.call("federation.report")
    assert slave.call("user.allocate", "bob", "a-secret", "") == 1_600_001


def test_a_copied_database_file_of_a_master_counts_as_a_restore(zones):
    master, slave = zones
    master.down()
    path = database(master, "server-0")
    shutil.copy(path, path.with_name("copy")).replace(path)
    master.up()
    until(lambda: state(slave)["epoch"] == 2 and state(slave).get("is_in_step"))
    assert state(slave)["lost_writes"] == 0
