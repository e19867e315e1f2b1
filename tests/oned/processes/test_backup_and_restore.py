"""``onedb`` with real servers: a zone from a backup, and OpenNebula's procedure to add a server."""

import gzip
import json
import os
import signal

import pytest

from tests.oned.processes.backups import allocate, database, documents, managed, onedb, run, until
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

INSTALLED = "snapshot installed here"


def test_a_backup_of_a_follower_becomes_a_zone_of_its_own(tmp_path):
    zone, other = LocalZone(tmp_path / "zone"), LocalZone(tmp_path / "other", servers=1)
    path = tmp_path / "zone.bck"
    try:
        zone.up()
        leader = zone.leader()
        allocate(zone, leader, "kept-0", "kept-1")
        follower = next(server for server in zone.listed() if server["name"] != leader["name"])
        until(
            lambda: zone.status(follower)["applied"] == zone.status(leader)["applied"],
            "the follower has applied all",
        )
        onedb("backup", path, "-s", database(zone, follower["name"]))
        allocate(zone, leader, "too late")
        assert "is whole" in onedb("verify", path)
    finally:
        zone.down()
    try:
        other.up()
        (server,) = other.listed()
        other.down()
        inside = managed(other)
        name = server["name"]
        environment = inside.servers[name].environment(
            auth_file=inside.auth_file, zone_endpoint=server["endpoint"], bootstrap=""
        )
        configuration = other.directory / name / "oned.conf"
        onedb(
            *("restore", path, "-f", "--first-server", "-c", configuration), environment=environment
        )
        # Logs in with this machine's one_auth, though the backup has another password.
        other.up()
        assert documents(other, server) == ["kept-0", "kept-1"]
        registered = other.client(server).zone.info(0).get_SERVER_POOL().get_SERVER()
        assert [one.get_NAME() for one in registered] == [name]
        allocate(other, server, "new")
        other.servers = 3  # and it grows like any other
        other.up()
        assert documents(other, other.leader()) == ["kept-0", "kept-1", "new"]
    finally:
        other.down()


def test_a_server_is_added_from_a_backup_of_the_leader(tmp_path):
    """The procedure of OpenNebula's documentation; ours needs no backup, and takes one."""
    zone = LocalZone(tmp_path / "zone", servers=2)
    try:
        zone.up()
        inside = managed(zone)
        first, second = zone.listed()
        zone.client(first).zone.delserver(0, second["id"])
        os.kill(second["pid"], signal.SIGTERM)
        until(
            lambda: not inside.servers[second["name"]].is_running(second["pid"]), "the server stops"
        )
        allocate(zone, first, "before")
        path = tmp_path / "leader.bck"
        onedb("backup", path, "-s", database(zone, first["name"]))
        allocate(zone, first, "after")
        onedb("restore", path, "-f", "-s", database(zone, second["name"]))
        log = zone.directory / second["name"] / "oned.log"
        installed_before = log.read_text().count(INSTALLED)
        inside.start(second["name"])
        inside.register(second["name"])
        inside.wait_until_voter(second["name"])
        inside.save()
        until(
            lambda: zone.status(second)["applied"] == zone.status(first)["applied"],
            "the new server has applied all",
        )
        assert documents(zone, second) == ["after", "before"]
        assert log.read_text().count(INSTALLED) == installed_before
    finally:
        zone.down()


def test_a_hostile_file_is_refused_in_a_sentence(tmp_path):
    """Deep nesting ended in a traceback; what else does is in the tests of ``oned.storage``."""
    facts = {"format": 1, "zone_uuid": "z", "index": 5, "term": 1, "configuration": {"members": []}}
    acl = {"table": "acl", "columns": ["oid", "userset", "resource", "rights", "zone"]}
    lines = (json.dumps(facts), json.dumps(acl), "[" * 100_000 + "]" * 100_000, '{"rows":1}', "")
    hostile, made = tmp_path / "hostile.bck", tmp_path / "new" / "one.db"
    hostile.write_bytes(gzip.compress("\n".join(lines).encode()))
    done = run("restore", hostile, "-s", made)
    assert done.returncode != 0
    assert "hostile.bck" in done.stderr
    assert "Traceback" not in done.stderr
    assert not made.exists()
