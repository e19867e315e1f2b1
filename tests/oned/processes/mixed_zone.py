"""A zone of real processes whose servers run different releases."""

import contextlib
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
import xmlrpc.client
from collections.abc import Callable, Iterator
from pathlib import Path
from xml.etree import ElementTree as ET

from lab import history
from oned.cli.client import Client
from oned.cli.server import local_zone
from oned.cli.toolkit.outages import through_outages
from oned.model.tables.levels import LATEST
from oned.storage.tables import REPLICATED
from tests.oned.processes.local_zone import LocalZone, Writer

PRESENT = str(history.ROOT / "oned" / "src")
SECONDS = 60


class MixedZone(LocalZone):
    """Servers of two releases."""

    def start_missing(self, source: str) -> None:
        """Start what is down, from a release's source."""
        done = subprocess.run(
            [
                sys.executable,
                "-m",
                "oned",
                "zone",
                "up",
                f"--servers={self.servers}",
                "--dir",
                self.directory,
            ],
            env=os.environ | {"PYTHONPATH": source},
            capture_output=True,
            text=True,
            timeout=2 * SECONDS,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def found_unprotected(self) -> None:
        """Start a new zone with unprotected credentials, held at level 8 until ``protect``."""
        self.start_missing(str(Path(__file__).with_name("unprotected")))

    def protect(self, *states: str) -> None:
        """Release the level, and wait until credentials are protected, or in one of ``states``."""
        self.call("one.zone.holdlevel", 0, False)
        self.until(
            lambda: (self.status(self.leader()) or {}).get("credentials") in (*states, "protected"),
            "credentials are protected",
        )

    def replace(self, name: str, source: str, while_stopped: Callable[[], object] = int) -> None:
        """Stop a server and start it from another release's source, once it has what all have."""
        server = self.named(name)
        os.kill(server["pid"], signal.SIGTERM)
        self.until(lambda: not Path(f"/proc/{server['pid']}").exists(), f"{name} stops")
        while_stopped()
        self.start_missing(source)
        self.until(self.is_whole, f"{name} is back")

    def promote(self, name: str) -> None:
        self.call("one.zone.transferleader", 0, self.status(self.named(name))["server_id"])
        assert self.leader()["name"] == name

    def named(self, name: str) -> dict:
        return next(each for each in self.listed() if each["name"] == name)

    def order(self, leaders_turn: int) -> list[str]:
        """The servers' names, the leader at this place."""
        leader = self.leader()["name"]
        names = [each["name"] for each in self.listed() if each["name"] != leader]
        return [*names[:leaders_turn], leader, *names[leaders_turn:]]

    def call(self, name: str, *arguments: object) -> object:
        """A call with oneadmin's rights; its error is raised."""
        with xmlrpc.client.ServerProxy(self.leader()["endpoint"]) as client:
            done, answer, *_ = getattr(client, name)(self.session, *arguments)
        if not done:
            raise RuntimeError(answer)
        return answer

    def adopt_key(self, old: str = "", *, is_lost: bool = False) -> None:
        """Adopt the new one_key, as soon as the running servers have reported it."""
        client = Client(self.leader()["endpoint"], self.session)
        through_outages(lambda: client.call("one.zone.adoptkey", 0, old, is_lost))

    def is_whole(self) -> bool:
        """Whether the leader hears three voters."""
        members = (self.status(self.leader()) or {"members": []})["members"]
        return sum(
            each["voter"] and (each["last_contact_seconds"] or 0) < 1 for each in members
        ) == len(self.listed())

    def unfinished(self) -> dict[str, int]:
        """How many rows each open data migration has converted."""
        found = ET.fromstring(self.call("one.zone.migrations", 0))
        return {each.findtext("NAME"): int(each.findtext("DONE")) for each in found}

    def wait_until_migrated(self) -> None:
        self.until(lambda: self.call("one.zone.level") == LATEST, "the level is raised")
        self.until(lambda: not self.unfinished(), "the data is migrated")

    def database(self, name: str) -> Path:
        return self.directory / name / "var" / "one.db"

    def stored(self, name: str) -> dict[str, list[tuple]]:
        """All replicated rows of a stopped server. A table that its release lacks is empty."""
        with contextlib.closing(sqlite3.connect(self.database(name))) as connection:
            known = {table for (table,) in connection.execute("SELECT name FROM sqlite_master")}
            return {
                each: sorted(connection.execute(f"SELECT * FROM {each}")) if each in known else []
                for each in REPLICATED
            }

    def restore(self, source: Path, key: Path, *options: str) -> None:
        """Make this new zone of one server from a backup or an archive, and leave it stopped."""
        self.up()
        (server,) = self.listed()
        self.down()
        shutil.copy(key, self.directory)
        managed = local_zone.LocalZone(self.directory)
        assert managed.load()
        environment = managed.servers[server["name"]].environment(
            auth_file=managed.auth_file, zone_endpoint=server["endpoint"], bootstrap=""
        )
        onedb = Path(sys.executable).with_name("onedb")
        configuration = self.directory / server["name"] / "oned.conf"
        subprocess.run(
            [onedb, "restore", source, "-f", "--first-server", "-c", configuration, *options],
            env=os.environ | environment,
            check=True,
            timeout=2 * SECONDS,
        )

    @staticmethod
    def until(condition: Callable[[], object], what: str) -> None:
        end = time.monotonic() + SECONDS
        while not condition():
            assert time.monotonic() < end, f"not in time: {what}"
            time.sleep(0.05)


@contextlib.contextmanager
def written_to(zone: MixedZone) -> Iterator[Writer]:
    """A client writes all along; what it was told is there on all servers afterwards."""
    writer = Writer(zone, 1)
    writer.start()
    try:
        yield writer
        writer.stop()
        assert writer.failure is None
        assert writer.acknowledged
    finally:
        writer.stopping.set()
        zone.down()
    tables = [zone.tables(each["name"]) for each in zone.listed()]
    assert tables[0] == tables[1] == tables[2]
    kept = {row[0] for row in tables[0]["document_pool"]}
    assert writer.acknowledged.keys() <= kept
