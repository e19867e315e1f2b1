"""A local zone that archives its log to a bucket."""

import json
import os
import time
import urllib.request
from datetime import UTC, datetime

import pytest

from oned.cli.server import local_zone as shipped
from tests.oned.processes.local_zone import LocalZone
from tests.s3.documents import allocate, onedb, status_of, until

PURGING = "RAFT = [ LOG_RETENTION = 2, LOG_PURGE_TIMEOUT = 1 ]"


class Archiving(LocalZone):
    """A zone that archives each second, and purges its log as soon as it may."""

    def __init__(self, directory, location, *, servers=3, backlog=100_000):
        super().__init__(directory, servers)
        self.location = location
        self.keys = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}
        inside = shipped.LocalZone(directory)
        directory.mkdir()
        inside.prepare(servers, base_port=None, election_timeout_ms=None)
        for server in inside.servers.values():
            with server.config.path.open("a") as file:
                file.write(f'\n{PURGING}\nARCHIVE = [ LOCATION = "{location}", INTERVAL = 1,')
                file.write(f" BACKLOG = {backlog} ]\n")

    def __enter__(self):
        self.up()
        self.archived()
        return self

    def __exit__(self, *_):
        self.down()
        for log in self.directory.glob("*/oned.log"):
            said = log.read_text()
            assert "Traceback" not in said, said
            assert self.keys.get("AWS_SECRET_ACCESS_KEY", "\0") not in said

    def write(self, *names):
        """Allocate documents, and return a time after the last one."""
        for name in names:
            allocate(self, self.leader(), name)
        return datetime.now(UTC)

    def archive(self):
        return status_of(self, self.leader())["archive"] or {}

    def archived(self):
        """Wait until this moment can be restored."""
        now = datetime.now(UTC)
        until(
            lambda: (end := self.archive().get("until")) and datetime.fromisoformat(end) >= now,
            "the archive is up to date",
        )

    def metric(self, name):
        with urllib.request.urlopen(f"{self.leader()['admin_endpoint']}/metrics") as answer:
            lines = answer.read().decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} "))

    def onedb(self, server, *arguments, code=0, **more):
        inside = shipped.LocalZone(self.directory)
        assert inside.load()
        found = inside.servers[server]
        own = found.environment(
            auth_file=inside.auth_file, zone_endpoint=found.endpoint, bootstrap=""
        )
        arguments += ("--config", found.config.path)
        return onedb(*arguments, environment=own | self.keys | more, code=code)

    def windows(self):
        return json.loads(self.onedb("server-0", "archive-list", "--json"))

    def copy(self, *target, code=0):
        """The documents of a restore that leaves the zone alone, or why there is none."""
        path = self.directory / "copies" / str(time.monotonic_ns()) / "one.db"
        said = self.onedb("server-0", "restore", self.location, "-s", path, *target, code=code)
        if code:
            return said
        rows = self.tables(path.parent.relative_to(self.directory))["document_pool"]
        return sorted(row[1] for row in rows)


@pytest.fixture
def bucket(s3, monkeypatch, request):
    for name, value in s3.environment().items():
        monkeypatch.setenv(name, value)
    return f"{s3.bucket(f'archive-{request.node.name[-12:]}'.replace('_', '-'))}/zone"
