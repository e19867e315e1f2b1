"""No data but the zone's: a member does not start alone, and comes back with the zone's content."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from oned.cli.server import local_zone as shipped
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

SECONDS = 60
DOCUMENT_TYPE = 7
ALONE_SECONDS = 10
"""A server that is allowed to start alone serves long before."""


def until(condition, what: str) -> None:
    end = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < end, f"not in time: {what}"
        time.sleep(0.05)


class Member:
    """The third server of a zone, stopped and started."""

    def __init__(self, zone: LocalZone) -> None:
        self.zone = zone
        leader = zone.leader()
        self.listed = next(s for s in zone.listed() if s["name"] != leader["name"])
        self.managed = shipped.LocalZone(zone.directory)
        assert self.managed.load()
        self.server = self.managed.servers[self.listed["name"]]
        self.var = self.server.directory / "var"

    def stop(self) -> None:
        pid = next(s["pid"] for s in self.zone.listed() if s["name"] == self.listed["name"])
        os.kill(pid, signal.SIGTERM)
        until(lambda: not self.server.is_running(pid), "it stops")

    def start(self) -> None:
        self.managed.start(self.server.name)
        self.managed.save()

    def run(self, *command: str, var: Path) -> subprocess.CompletedProcess[str]:
        """A command with this server's settings, but SERVER_ID = -1, on a state directory."""
        text = self.server.config.path.read_text()
        alone = self.server.directory / "alone.conf"
        alone.write_text(re.sub(r'SERVER_ID\s*=\s*"?AUTO"?', "SERVER_ID = -1", text))
        assert alone.read_text() != text
        environment = self.server.environment(
            auth_file=self.zone.directory / "one_auth", zone_endpoint="", bootstrap=""
        )
        return subprocess.run(
            [sys.executable, *command, str(alone)],
            env=environment | {"ONED_VAR": str(var)},
            capture_output=True,
            text=True,
            timeout=ALONE_SECONDS * 3,
            check=False,
        )


def allocate(zone: LocalZone, name: str) -> None:
    zone.client(zone.leader()).document.allocate(f'NAME="{name}"', DOCUMENT_TYPE)


def documents(zone: LocalZone, server: dict) -> list[str]:
    pool = zone.client(server).documentpool.info(-2, -1, -1, DOCUMENT_TYPE)
    return sorted(document.get_NAME() for document in pool.get_DOCUMENT())


def holds_all(zone: LocalZone, server: dict, disk: str) -> bool:
    """Whether the server votes again with another disk, and has what the leader has."""
    own, leading = zone.status(server), zone.status(zone.leader())
    return (
        own is not None
        and own["disk"] != disk
        and own["database"] == "ok"
        and own["applied"] == leading["applied"]
        and all(member["voter"] for member in leading["members"])
    )


def has_acknowledged_all(zone: LocalZone, name: str) -> bool:
    members = zone.status(zone.leader())["members"]
    return next(member["lag"] for member in members if member["name"] == name) == 0


def test_a_member_neither_starts_alone_nor_comes_back_with_other_data(tmp_path):
    zone = LocalZone(tmp_path / "zone")
    try:
        zone.up()
        allocate(zone, "common")
        member = Member(zone)
        backup = tmp_path / "zone.bck"
        member.stop()
        # Alone: with its own database, with a copy of it, and with a backup.
        copy, restored = tmp_path / "copy", tmp_path / "restored"
        shutil.copytree(member.var, copy)
        onedb = ("-c", "from oned.cli.server.onedb import main; main()")
        database = str(member.var / "one.db")
        made = member.run(*onedb, "backup", str(backup), "-s", database, "--config", var=copy)
        assert made.returncode == 0, made.stderr
        made = member.run(*onedb, "restore", str(backup), "--config", var=restored)
        assert made.returncode == 0, made.stderr
        for var in (member.var, copy, restored):
            refused = member.run("-m", "oned", "serve", "-c", var=var)
            assert refused.returncode != 0
            assert 'SERVER_ID = "AUTO"' in refused.stderr

        # A copy from before: what the zone saw of this disk since then is lost.
        member.start()
        until(lambda: (zone.status(member.listed) or {}).get("serving"), "it follows")
        disk = zone.status(member.listed)["disk"]
        allocate(zone, "acknowledged")
        until(lambda: has_acknowledged_all(zone, member.listed["name"]), "it has the document")
        member.stop()
        shutil.rmtree(member.var)
        shutil.copytree(copy, member.var)
        member.start()
        until(lambda: holds_all(zone, member.listed, disk), "it is sent the zone's content")
        assert documents(zone, member.listed) == ["acknowledged", "common"]
        kept = [f.name for f in member.var.glob("one.db.replaced-*")]
        assert kept
    finally:
        zone.down()
