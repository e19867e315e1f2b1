"""What the packages refuse and enable. The script reads a real database, but has no systemd."""

import os
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest

from oned.base.constants import LEVEL
from oned.storage import tables
from tools.commands import ROOT

STAND_INS = {
    "systemctl": 'case "$*" in *ActiveState*) echo "$STATE" ;; *MainPID*) echo "$SERVER" ;; esac',
    "setpriv": 'shift 5; exec "$@"',
    "nsenter": "",
}
DPKG, RPM = ("upgrade", "0.7.0-1"), ("2",)
each_manager = pytest.mark.parametrize("arguments", [DPKG, RPM], ids=["dpkg", "rpm"])


@pytest.fixture
def database(tmp_path):
    """The open database of a running server, which this process stands for."""
    with closing(sqlite3.connect(tmp_path / "one.db", isolation_level=None)) as connection:
        connection.execute("PRAGMA journal_mode=WAL")
        connection.execute("PRAGMA synchronous=OFF")
        for statement in tables.CREATE:
            connection.execute(statement)
        yield connection


@pytest.fixture
def preinstall(tmp_path):
    for name, text in STAND_INS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    script = (ROOT / "packaging/maintainer-script").read_text()
    for name, value in {
        "@SCRIPT@": "preinstall",
        "/run/systemd/system": tmp_path,
        "/var/lib/one": tmp_path / "missing",
        "/usr/lib/one/python/bin/python3": sys.executable,
    }.items():
        script = script.replace(name, str(value))

    def run(arguments, state="active"):
        own = {"PATH": f"{tmp_path}:/usr/bin:/bin", "STATE": state, "SERVER": str(os.getpid())}
        command = ["sh", "-c", script, "preinstall", *arguments]
        return subprocess.run(command, env=own, capture_output=True, text=True, check=False)

    return run


def set_level(database, level):
    database.execute("INSERT INTO system_attributes VALUES (?, ?)", (LEVEL, str(level)))


def start_migration(database):
    database.execute("INSERT INTO data_migrations VALUES ('usage', '', 0, 9)")


def refusal(done):
    assert done.returncode == 1
    assert "systemctl stop opennebula" in done.stderr
    return done.stderr


@each_manager
def test_a_zone_at_level_8_is_upgraded_while_it_runs(preinstall, database, arguments):
    set_level(database, 8)
    done = preinstall(arguments)
    assert (done.returncode, done.stderr) == (0, "")


@each_manager
@pytest.mark.parametrize("level", [None, 7])
def test_a_lower_level_is_refused_until_the_server_stops(preinstall, database, arguments, level):
    if level:
        set_level(database, level)
    for state in ("active", "activating"):
        assert "needs the zone at level 8" in refusal(preinstall(arguments, state))
    for state in ("inactive", "failed"):
        assert preinstall(arguments, state).returncode == 0


@each_manager
def test_a_data_migration_is_awaited(preinstall, database, arguments):
    set_level(database, 8)
    start_migration(database)
    assert "onezone migrations" in refusal(preinstall(arguments))


def test_a_data_migration_of_a_later_level_is_not_awaited(preinstall, database):
    set_level(database, 10)
    start_migration(database)
    assert preinstall(("upgrade", "0.10.0-1")).returncode == 0


def test_an_earlier_release_is_refused_until_it_stops(preinstall):
    assert "it has release 0.6.0-1" in refusal(preinstall(("upgrade", "0.6.0-1")))
    assert preinstall(("upgrade", "0.6.0-1"), "inactive").returncode == 0


@each_manager
def test_an_unreadable_database_is_only_a_warning(preinstall, arguments):
    done = preinstall(arguments)
    assert done.returncode == 0
    assert done.stderr.startswith("Warning: the zone's level cannot be read")


@pytest.mark.parametrize(
    ("removal", "installation"),
    [("remove", ["configure", ""]), ("remove", ["configure", "0.8.0-1"]), ("0", ["1"])],
    ids=["purge", "remove", "rpm"],
)
@pytest.mark.parametrize("before", [set(), {"opennebula.service", "opennebula-flow.service"}])
def test_a_new_installation_enables_what_the_removal_disabled(
    tmp_path, removal, installation, before
):
    enabled = tmp_path / "enabled"
    enabled.mkdir()
    for unit in before:
        (enabled / unit).touch()
    systemctl = f"""cd {enabled}; case $2 in is-enabled) test -e $3 ;; enable) touch $3 ;;
        disable) shift 3; rm -f "$@" ;; is-active) false ;; esac"""
    for name in ("getent", "install", "setpriv"):
        (tmp_path / name).write_text("#!/bin/sh\n")
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\n{systemctl}\n")
    for program in tmp_path.iterdir():
        program.chmod(0o755)

    def run(name, *arguments):
        script = (ROOT / "packaging/maintainer-script").read_text().replace("@SCRIPT@", name)
        for place in ("/run/systemd/system", "/etc/one", "/var/lib/one"):
            script = script.replace(place, str(tmp_path))
        own = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
        subprocess.run(["sh", "-c", script, name, *arguments], env=own, check=True)
        return {unit.name for unit in enabled.iterdir()}

    assert run("preremove", removal) == set()
    assert run("postinstall", *installation) == before
    (enabled / "opennebula.service").unlink(missing_ok=True)  # An upgrade respects that choice.
    assert run("postinstall", *installation) == before - {"opennebula.service"}
