"""After a usual mistake in OpenNebula's HA procedure, doing what the message says works."""

import re
import socket
import subprocess
import sys

import pytest

from lab.processes import wait_until
from oned.cli.server import local_zone as shipped
from oned.net import pki
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SECONDS = 30
ONED = ("-m", "oned")
ONEDB = ("-c", "from oned.cli.server.onedb import main; main()")


class Server:
    """The second server of a zone, stopped."""

    name = "server-1"

    def __init__(self, zone: LocalZone) -> None:
        self.listed = zone.listed()[1]
        self.managed = shipped.LocalZone(zone.directory)
        assert self.managed.load()
        self.files = self.managed.servers[self.name]
        self.environment = self.files.environment(
            auth_file=self.managed.auth_file, zone_endpoint=self.listed["endpoint"], bootstrap=""
        )
        zone.kill(self.listed)

    def set_id(self, number: int) -> None:
        path = self.files.config.path
        path.write_text(re.sub(r'SERVER_ID *= *"?\w+"?', f"SERVER_ID={number}", path.read_text()))

    def run(self, *command: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, *map(str, command), "-c", self.files.config.path],
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )

    def restore(self, source: str) -> str:
        """Replace the database with a backup of another server's; returns the advice."""
        directory = self.managed.directory
        backup, database = directory / "zone.bck", directory / source / "var" / "one.db"
        for words in (("backup", "-f", backup, "-s", database), ("restore", "-f", backup)):
            done = self.run(*ONEDB, *words)
            assert done.returncode == 0, done.stderr
        return done.stdout

    def start(self) -> None:
        self.managed.start(self.name)
        self.managed.save()


@pytest.fixture
def zone(tmp_path):
    made = LocalZone(tmp_path / "zone", servers=2)
    made.up()
    yield made
    made.down()


def test_a_missing_certificate_is_asked_for_under_the_name_in_the_zone(zone):
    """With one for the host name the server started, and no peer ever accepted it."""
    server = Server(zone)
    server.set_id(server.listed["id"])
    del server.environment["ONED_SERVER_NAME"]
    peers = server.files.config.peer.directory
    for path in peers.glob(f"{server.name}.*"):
        path.unlink()
    assert f"{server.name}.crt" in server.run(*ONED, "serve").stderr
    authority = pki.load_authority(zone.directory / "authority")
    pki.issue_server(authority, socket.gethostname(), hosts=["127.0.0.1"], directory=peers)
    assert f"{server.name}.crt" in server.run(*ONED, "serve").stderr


def test_a_restore_on_a_member_does_not_advise_adding_it(zone):
    assert "server-add" not in Server(zone).restore("server-0")


def test_a_restored_database_with_a_wrong_server_id_joins_anyway(zone):
    first, second = zone.listed()
    zone.client(first).zone.delserver(0, second["id"])
    server = Server(zone)
    server.restore("server-0")
    server.managed.register(server.name)
    server.set_id(7)
    server.start()
    server.managed.wait_until_voter(server.name)


def test_a_server_that_is_added_again_votes_with_any_number_in_its_settings(zone):
    """With its former ID it was told to set the new one, and with that it refused to start."""
    first, second = zone.listed()
    server = Server(zone)
    server.set_id(second["id"])
    server.start()
    server.managed.wait_until_voter(server.name)
    zone.client(first).zone.delserver(0, second["id"])
    server.managed.register(server.name)
    server.managed.wait_until_voter(server.name)
    for number in (second["id"], second["id"] + 1, first["id"]):
        zone.kill(zone.listed()[1])
        server.set_id(number)
        server.start()
        wait_until(lambda: (zone.status(second) or {}).get("serving"), "it serves", SECONDS)
        assert zone.status(second)["server_id"] == second["id"] + 1
