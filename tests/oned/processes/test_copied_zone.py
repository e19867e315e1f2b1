"""Copies of a zone beside their original, and in its place: real servers on loopback."""

import json
import shutil
from contextlib import ExitStack

import pytest

from lab.old_zones import at_level
from lab.processes import free_ports
from oned.cli.server import local_zone as shipped
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, ServerId
from oned.storage import backup
from oned.storage.store import Store
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.machines import Machine, run, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]


@pytest.fixture
def original(tmp_path):
    return Machine(tmp_path / "original")


@pytest.fixture
def copy(tmp_path):
    return Machine(tmp_path / "copy")


@pytest.mark.parametrize("way", ["first server", "plain restore", "database file", "directory"])
def test_a_copy_beside_its_original_waits_for_a_person(original, copy, tmp_path, way):
    with original.serving():
        original.run("onedb", "backup", tmp_path / "zone.bck")
    shutil.copy(original.var / ".one/one_key", copy.var / ".one")
    if way == "database file":
        shutil.copy(original.var / "one.db", copy.var)
    elif way == "directory":
        shutil.copytree(original.var, copy.var, dirs_exist_ok=True)
    else:
        copy.run("onedb", "restore", tmp_path / "zone.bck", *["--first-server"] * ("first" in way))
    with ExitStack() as stack:
        with original.serving():
            stack.enter_context(copy.serving())
            assert (original.phase(), copy.phase()) == ("active", "inactive")
            assert original.endpoint in copy.run("onezone", "activate", 0, code=255)
        assert "onezone activate 0" in copy.log.read_text()
        assert "has moved" not in original.log.read_text()
    with copy.serving():
        assert copy.phase() == "inactive"
        assert not copy.hooked.exists()
        assert not any(copy.archive.iterdir())
        copy.run("onezone", "activate", 0)
        copy.wait_until_at_work()


@pytest.mark.parametrize("inactive", [False, True])
@pytest.mark.parametrize("level", [3, 4])
def test_a_lost_zone_of_a_held_level(copy, tmp_path, level, inactive):
    store = Store(tmp_path / "one.db")
    content = at_level(
        level,
        oneadmin=("oneadmin", "secret"),
        serveradmin_password="secret",
        zone_endpoint=copy.endpoint,
        server=None,
        now=1,
    )
    held = content + Change(attributes.put(*levels.HELD))
    store.bootstrap(held, zone_uuid="", server_id=ServerId(-1), configuration=Configuration(()))
    store.close()
    backup.write(tmp_path / "one.db", tmp_path / "zone.bck")
    copy.run(
        "onedb", "restore", tmp_path / "zone.bck", "--first-server", *["--inactive"] * inactive
    )
    with copy.serving():
        if inactive:
            assert "the option 'inactive'" in copy.run("onezone", "show", 0)
            assert "is active" in copy.run("onezone", "activate", 0)
        copy.wait_until_at_work()


@pytest.mark.parametrize("survivors", [1, 2])
def test_a_rebuild_ends_what_is_left_but_not_a_live_majority(tmp_path, survivors):
    zone = LocalZone(tmp_path / "zone")
    try:
        zone.up()
        first, *others = zone.listed()
        for server in (first, *others[survivors:]):
            zone.kill(server)
        inside = shipped.LocalZone(zone.directory)
        assert inside.load()
        rebuilt = inside.servers[first["name"]]
        environment = rebuilt.environment(
            auth_file=inside.auth_file, zone_endpoint=first["endpoint"], bootstrap=""
        )
        environment["ONED_REBUILD"] = json.dumps({"id": "a", "server": first["name"]})
        environment["ONE_XMLRPC"] = first["endpoint"]
        run("onedb", "prepare", "-c", rebuilt.config.path, environment=environment)
        inside.start(first["name"])
        inside.save()
        phase = "inactive" if survivors == 2 else "active"
        until(lambda: (zone.status(first) or {}).get("activation") == phase, phase)
        if survivors == 2:
            zone.client(others[0]).document.allocate("NAME=written", 7)
            run("onezone", "activate", 0, "--force", environment=environment)
        for server in others[:survivors]:
            until(lambda it=server: zone.status(it)["database"] == "foreign", "it has stopped")
    finally:
        zone.down()


def test_a_copy_of_a_zones_only_member_waits_too(copy, tmp_path):
    zone = LocalZone(tmp_path / "zone", servers=1)
    try:
        zone.up()
        home, (port,) = zone.directory / "server-0", free_ports(1)
        with copy.config.open("a") as file:
            file.write("FEDERATION=[SERVER_ID=0]\n")
            file.write(f'PEER=[LISTEN_ADDRESS="127.0.0.1",PORT={port},DIRECTORY="{home}/peers"]\n')
        copy.run("onedb", "backup", tmp_path / "zone.bck", "--sqlite", home / "var/one.db")
        copy.run("onedb", "restore", tmp_path / "zone.bck")
        with copy.serving():
            assert copy.phase() == "inactive"
    finally:
        zone.down()


def test_the_advice_on_a_wrong_key_can_be_followed(original, copy, tmp_path):
    (template := tmp_path / "vm").write_text("CPU=1 MEMORY=64 CONTEXT=[PASSWORD=secret]")
    with original.serving():
        original.run("onevm", "create", "--hold", template)
        original.run("onedb", "backup", "--plain", tmp_path / "zone.bck")
    key = copy.var / ".one/one_key"
    said = copy.run("onedb", "restore", tmp_path / "zone.bck", "--first-server")
    assert ("one_key is missing" in said, f"to {key}," in said) == (True, True)
    key.write_text("another\n")
    assert f"{key} is not the zone's key" in copy.run("oned", "check")
    shutil.copy(original.var / ".one/one_key", key)
    assert "Warning" not in copy.run("oned", "check")
    with copy.serving():
        copy.run("onevm", "create", "--hold", template)


def test_settings_that_contradict_the_database(original):
    original.run("oned", "init")
    with original.config.open("a") as file:
        file.write('DATASTORE_LOCATION="/srv/one"\n')
    assert "datastore 0 stays in /var/lib/one" in original.run("oned", "check")
    with original.config.open("a") as file:
        file.write('FEDERATION=[MODE="MASTER",ZONE_ID=5]\n')
    for command in ("check", "serve", "init"):
        assert "Set ZONE_ID = 0" in original.run("oned", command, code=1)


def test_a_server_that_runs_alone_misses_no_leader(original):
    with original.config.open("a") as file:
        file.write("RAFT=[ELECTION_TIMEOUT_MS=20,BROADCAST_TIMEOUT_MS=10]\n")
    with original.serving():
        for name in "abc":  # each takes several election timeouts
            original.run("onecluster", "create", name)
    assert "no leader" not in original.log.read_text()
