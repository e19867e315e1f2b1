"""A primary and its standby, each on a machine of its own."""

import shutil
import sqlite3
import urllib.request
from contextlib import closing

from oned.cli.server import local_zone as shipped
from oned.storage import tables
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.machines import run, until


class Site(LocalZone):
    """A zone with further settings, which is not started yet."""

    def __init__(self, directory, settings, servers=1):
        super().__init__(directory, servers)
        directory.mkdir()
        self._inside = shipped.LocalZone(directory)
        self._inside.prepare(servers, base_port=None, election_timeout_ms=None)
        for server in self._inside.servers.values():
            with server.config.path.open("a") as file:
                file.write(f"\n{settings}\n")

    def run(self, program, *arguments, code=0, **variables):
        first = self._inside.servers["server-0"]
        environment = first.environment(
            auth_file=self._inside.auth_file, zone_endpoint=first.endpoint, bootstrap=""
        )
        environment |= {"ONE_XMLRPC": first.endpoint, **variables}
        config = ("-c", first.config.path) if program == "onedb" else ()
        return run(program, *arguments, *config, environment=environment, code=code)

    @property
    def one(self):
        return self.client(self.leader())

    def report(self):
        return self.status(self.leader()) or {}

    def documents(self):
        return {it.ID: it.NAME for it in self.one.documentpool.info(-2, -1, -1, 7).DOCUMENT}

    def rows(self, name="server-0"):
        path = self.directory / name / "var/one.db"
        with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
            return {it: set(database.execute(f"SELECT * FROM {it}")) for it in tables.REPLICATED}

    def metrics(self):
        with urllib.request.urlopen(f"{self.leader()['admin_endpoint']}/metrics") as answer:
            lines = answer.read().decode().splitlines()
        return {
            it.split()[0]: float(it.split()[1])
            for it in lines
            if it.startswith(("oned_stand", "oned_zone_i"))
        }


class Sites:
    def __init__(self, folder, stack, settings=""):
        self._folder, self._stack, self._settings = folder, stack, settings
        self.archive, self.own_archive = folder / "archive", folder / "second"
        self.archive.mkdir()
        self.own_archive.mkdir()

    def primary(self, interval=1, servers=1, more=""):
        settings = f'ARCHIVE=[LOCATION="{self.archive}",INTERVAL={interval}{more}]'
        site = self._up(Site(self._folder / "primary", f"{settings}\n{self._settings}", servers))
        until(lambda: list(self.archive.glob("*/base/*.bck")), "a base")
        return site

    def standby(self, servers=1):
        settings = (
            f'STANDBY=[LOCATION="{self.archive}",INTERVAL=1]\n'
            f'ARCHIVE=[LOCATION="{self.own_archive}",INTERVAL=1]'
        )
        site = Site(self._folder / "standby", f"{settings}\n{self._settings}", servers)
        shutil.copy(self._folder / "primary/one_key", site.directory)
        site.run("onedb", "restore", self.archive, "--latest", "--first-server", "--standby")
        return self._up(site)

    def _up(self, site):
        self._stack.callback(self._down, site)
        site.up()
        return site

    def _down(self, site):
        site.down()
        for log in site.directory.glob("*/oned.log"):
            assert "Traceback" not in log.read_text(), log.read_text()
