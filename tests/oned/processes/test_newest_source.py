"""Real servers: ``onedb restore`` takes the newest source, and ends with a zone that works."""

import os
import re
import shutil
from contextlib import ExitStack

import pytest

from oned.cli.command import exit_code
from oned.cli.programs.onezone.reclaim import reclaim
from oned.cli.server import units
from oned.cli.server.onedb import onedb, recover
from oned.cli.toolkit import outages
from oned.storage.archive.files import Archive
from tests.oned.processes.backups import allocate, database, documents, managed, until
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.machines import run
from tests.oned.processes.sites import Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


FIRST = "server-0"


@pytest.fixture
def archived(tmp_path):
    """Three running servers that have an archive and a recovery key."""
    (tmp_path / "archive").mkdir()
    settings = f'ARCHIVE=[LOCATION="{tmp_path / "archive"}",INTERVAL=1]'
    site = Site(tmp_path / "zone", settings, servers=3)
    site.run("onedb", "seal", "--new-key", tmp_path / "key", "--ca", site.directory / "authority")
    for name in ("server-1", "server-2"):
        shutil.copytree(site.directory / FIRST / "sealing", site.directory / name / "sealing")
    with ExitStack() as stack:
        stack.callback(site.down)
        site.up()
        yield site


def write_and_archive(site, name):
    leader = site.leader()
    allocate(site, leader, name)
    index = site.status(leader)["applied"]
    archive = Archive(str(site.directory.with_name("archive")))

    def ends():
        return [run.end.at for history in archive.histories() for run in history.windows]

    until(lambda: max(ends(), default=0) >= index, f"{name} is archived")


def start_first(site):
    inside = managed(site)
    inside.start(FIRST)
    inside.save()


def has_taken_over(site):
    status = site.status(site.listed()[0]) or {}
    return status.get("activation") == "active" and status["state"] == "leader"


def documents_after_a_write(site):
    start_first(site)
    until(lambda: has_taken_over(site), "the first server leads")
    allocate(site, site.listed()[0], "new")
    return documents(site, site.listed()[0])


@pytest.mark.parametrize("force", [False, True])
def test_a_sealed_backup_makes_a_first_server_from_the_archive_unless_forced(
    archived, tmp_path, force
):
    archived.run("onedb", "backup", tmp_path / "zone.bck")
    write_and_archive(archived, "later")
    archived.down()
    if not force:
        database(archived, FIRST).write_text("no database" * 1000)
    restore = ("restore", tmp_path / "zone.bck", "--recovery-key", tmp_path / "key")
    output = archived.run("onedb", *restore, *["--force"] * force)
    assert ("is newer" in output, output.count("Next,")) == (force, 1)
    assert documents_after_a_write(archived) == (["new"] if force else ["later", "new"])


def test_a_dry_run_predicts_the_restore(archived, tmp_path):
    backup, empty = tmp_path / "backups/zone.bck", tmp_path / "empty"
    archived.run("onedb", "backup", backup)
    write_and_archive(archived, "later")
    restore = ("restore", backup, "--recovery-key", tmp_path / "key")
    until(lambda: "later" in documents(archived, archived.listed()[0]), "it is applied")
    on_a_server = ("onedb", *restore, "--keep-servers")
    output = archived.run(*on_a_server, "--dry-run", ONE_BACKUPS=str(backup.parent))
    assert "without --force, the restore would fail: " in output
    assert output.count("\nbackup ") == 1
    assert "With --force, " in output
    archived.run(*on_a_server, code=255)
    in_use = archived.run(*on_a_server, "--force", code=255)
    assert ("the server first" in in_use, "as root" in in_use) == (True, os.geteuid() != 0)
    archived.down()

    empty.mkdir()
    variables = {"ONED_VAR": str(empty / "var"), "ONE_AUTH": str(empty / "var/.one/one_auth")}
    environment = {"PATH": os.environ["PATH"], "HOME": str(empty), **variables}
    environment |= {"ONED_SERVER_NAME": FIRST, "ONED_SERVER_ENDPOINT": "http://127.0.0.1:1/RPC2"}
    command = ("onedb", *restore, "--first-server", "-c", empty / "etc/oned.conf")
    predicted = run(*command, "--dry-run", environment=environment)
    assert not any(empty.iterdir())
    real = run(*command, environment=environment)
    for pattern in ("The source is the archive .*", r"restored up to entry \d+"):
        assert re.search(pattern, predicted)[0] == re.search(pattern, real)[0]


def test_a_survivor_takes_what_the_archive_has(archived, tmp_path):
    archived.kill(archived.listed()[0])
    write_and_archive(archived, "acknowledged")
    assert "has a leader" in archived.run("onedb", "restore", "--confirm", code=255)
    archived.down()
    table = archived.run("onedb", "restore").splitlines()[1:3]
    assert [line.split()[0] for line in table] == ["archive", "database"]
    one_key = (archived.directory / "one_key").move(tmp_path / "elsewhere")
    assert "--recovery-key" in archived.run("onedb", "recover", "--confirm", code=255)
    one_key.move(archived.directory / "one_key")
    assert not list(archived.directory.rglob("*.replaced-*"))
    archived.run("onedb", "recover", "--confirm")
    assert documents_after_a_write(archived) == ["acknowledged", "new"]


def test_a_restore_goes_on_without_its_archive_only_if_told_to(archived, tmp_path):
    archived.run("onedb", "backup", tmp_path / "zone.bck")
    write_and_archive(archived, "later")
    archived.down()
    (tmp_path / "archive").rename(tmp_path / "unmounted")
    database(archived, FIRST).write_text("no database" * 1000)
    restore = ("onedb", "restore", tmp_path / "zone.bck", "--recovery-key", tmp_path / "key")
    assert "add --without-archive" in archived.run(*restore, code=255)
    assert not list(archived.directory.rglob("*.replaced-*"))
    archived.run(*restore, "--without-archive")
    assert documents_after_a_write(archived) == ["new"]


def test_the_operators_recovery_reports_a_newer_archive(archived):
    archived.kill(archived.listed()[0])
    write_and_archive(archived, "acknowledged")
    archived.down()
    archived.run("onedb", "prepare", ONED_REBUILD=f'{{"id": "a", "server": "{FIRST}"}}')
    report = database(archived, FIRST).with_name("restore-report.txt").read_text()
    assert "is newer than this database" in report


def test_a_forced_recovery_without_the_key_takes_the_survivor(archived, tmp_path):
    archived.kill(archived.listed()[0])
    write_and_archive(archived, "acknowledged")
    archived.down()
    one_key = (archived.directory / "one_key").move(tmp_path / "elsewhere")
    assert "is left out" in archived.run("onedb", "recover", "--confirm", "--force")
    one_key.move(archived.directory / "one_key")
    assert documents_after_a_write(archived) == ["new"]


def test_a_server_that_leads_in_the_same_term_after_a_restore_allocates_new_ids(tmp_path):
    site = Site(tmp_path / "zone", "", servers=3)

    def promote(name):
        site.run("onezone", "server-promote", name)
        return site.report()["term"]

    def all_vote():
        members = (site.status(site.listed()[0]) or {}).get("members", ())
        return has_taken_over(site) and [it["voter"] for it in members] == [True] * 3

    try:
        site.up()
        site.run("onedb", "backup", tmp_path / "zone.bck")
        promote("server-2")
        former_term = promote("server-1")
        allocate(site, site.leader(), "undone")

        site.kill(site.listed()[0])
        site.run("onedb", "restore", tmp_path / "zone.bck", "--keep-servers", "--force")
        start_first(site)
        until(all_vote, "all vote again")
        allocate(site, site.listed()[0], "a", "b")
        if promote("server-1") != former_term:
            pytest.skip("an unplanned election has changed the term")
        allocate(site, site.listed()[1], "c")
        assert documents(site, site.listed()[1]) == ["a", "b", "c"]
    finally:
        site.down()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root manages the service")
def test_one_command_takes_three_running_servers_back_in_time(tmp_path, monkeypatch, capsys):
    """``systemctl`` is a stand-in that stops and starts the real first server."""
    site = Site(tmp_path / "zone", "", servers=3)
    verbs = []

    def systemctl(verb, _unit):
        verbs.append(verb)
        if verb == "stop":
            site.kill(site.listed()[0])
        elif verb == "start":
            start_first(site)
        return True

    def restore(*words):
        verbs.clear()
        code = exit_code(onedb, "onedb", ["restore", *map(str, words), "-c", str(own.config.path)])
        return code, "".join(capsys.readouterr())

    def voters():
        members = (site.status(site.listed()[0]) or {}).get("members", ())
        return {member["name"]: member["id"] for member in members if member["voter"]}

    try:
        site.up()
        inside = managed(site)
        own, before = inside.servers[FIRST], voters()
        for name, value in own.environment(
            auth_file=inside.auth_file, zone_endpoint=own.endpoint, bootstrap=""
        ).items():
            monkeypatch.setenv(name, value)
        monkeypatch.setattr(units, "systemctl", systemctl)
        monkeypatch.setattr(units, "is_installed", lambda: True)
        monkeypatch.setattr(recover, "DEFAULT_VAR", database(site, FIRST).parent)
        for name in ("a", "b"):
            allocate(site, site.leader(), name)
            until(lambda it=name: it in documents(site, site.listed()[0]), "it is applied")
            site.run("onedb", "backup", tmp_path / f"{name}.bck")
        allocate(site, site.leader(), "mistake")

        code, output = restore(tmp_path / "a.bck", "--keep-servers")
        assert (code, "-f puts it aside" in output, verbs) == (255, True, [])
        code, output = restore(tmp_path / "a.bck", "--keep-servers", "-f", "--roll-back-accounts")
        assert (code, "no federation" in output, verbs) == (255, True, ["stop", "start"])
        until(lambda: site.status(site.listed()[0]), "it runs again")

        # The second backup is of a history that the first restore has abandoned.
        for name, kept in (("a", ["a"]), ("b", ["a", "b"])):
            code, output = restore(tmp_path / f"{name}.bck", "--keep-servers", "--force")
            assert (code, verbs) == (0, ["stop", "enable", "start"]), output
            assert output.splitlines()[-1] == "The server leads. Next, run 'onezone reclaim'."
            allocate(site, site.listed()[0], "new")
            until(lambda: voters() == before, "all vote again")
            for server in site.listed():
                assert documents(site, server) == [*kept, "new"]
                assert list(database(site, server["name"]).parent.glob("one.db.replaced-*"))
            assert "Nothing differs" in site.run("onezone", "reclaim")
    finally:
        site.down()


def test_reclaim_needs_a_leader(tmp_path, monkeypatch, capsys):
    zone = LocalZone(tmp_path / "zone", servers=2)
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    monkeypatch.setattr(outages, "OUTAGE_SECONDS", 1)
    try:
        zone.up()
        leader = zone.leader()
        (follower,) = (server for server in zone.listed() if server != leader)
        words = ["--endpoint", follower["endpoint"]]
        assert exit_code(reclaim, "reclaim", words) == 0
        assert "Nothing differs" in capsys.readouterr().out
        zone.kill(leader)
        until(lambda: not zone.status(follower)["serving"], "it misses its leader")
        assert exit_code(reclaim, "reclaim", words) != 0
        output = capsys.readouterr()
        assert (output.out, "Cannot process request" in output.err) == ("", True)
    finally:
        zone.down()
