"""``onedb`` on files: what it prints, and its exit codes."""

import gzip
import hashlib
import json
import os
import re
import sqlite3
from contextlib import closing

import pytest

from oned.base.constants import LEVEL
from oned.cli.command import exit_code
from oned.cli.server.onedb import onedb
from oned.model.federation.membership import Membership
from oned.model.tables import attributes
from oned.model.tables.entry import Change, Statement, encode
from oned.model.zones import LOCAL_ZONE, Zone
from oned.net import pki
from oned.raft.types import Configuration, Entry, Index, Member, ServerId
from oned.raft.writes import Write
from oned.storage.bootstrap import bootstrap_change
from oned.storage.store import Store

SERVER = Member(ServerId(3), "server-3", "http://a:2633/RPC2", "a:2635", voter=True)


@pytest.fixture
def database(tmp_path):
    """The database of a stopped server."""
    store = Store(tmp_path / "one.db")
    store.bootstrap(
        bootstrap_change(
            oneadmin=("oneadmin", "secret"),
            serveradmin_password="secret",
            zone_endpoint="http://localhost:2633/RPC2",
            server=SERVER,
            now=1,
        ),
        zone_uuid="zone",
        server_id=SERVER.server_id,
        configuration=Configuration((SERVER,)),
    )
    store.close()
    return store.path


def rewrite(database, change, *members):
    with closing(Store(database)) as store:
        store.force_bootstrap(
            change,
            zone_uuid="zone",
            server_id=SERVER.server_id,
            configuration=Configuration(members),
        )


def run(*arguments):
    return exit_code(onedb, "onedb", [str(word) for word in arguments])


def test_a_backup_goes_beside_the_database_under_a_name_with_the_time(database, capsys):
    assert run("backup", "-s", database) == 0
    (made,) = database.parent.glob("one.db_*.bck")
    assert f"onedb restore {made}" in capsys.readouterr().out
    assert run("verify", made) == 0
    assert "is whole: zone zone, entry 1" in capsys.readouterr().out


def test_what_cannot_be_done_is_said_and_fails(database, tmp_path, capsys):
    assert run("backup", "-s", tmp_path / "none.db") == 255
    assert "there is no database" in capsys.readouterr().err
    assert run("verify", tmp_path / "none.bck") == 255
    assert "there is no backup" in capsys.readouterr().err
    assert run("verify", database) == 255
    assert "one.db is a database, not a backup" in capsys.readouterr().err
    (tmp_path / "cut.bck").write_bytes(gzip.compress(b'{"format":1}')[:-9])
    assert run("verify", tmp_path / "cut.bck") == 255
    assert "cut.bck is not a whole snapshot" in capsys.readouterr().err
    assert run("backup", "-s", database, tmp_path / "zone.bck") == 0
    assert run("restore", tmp_path / "zone.bck", "-s", database) == 255
    assert "exists: -f puts it aside" in capsys.readouterr().err


def test_version_tells_a_zone_from_an_empty_database(database, tmp_path, capsys):
    assert run("version", "-s", database) == 0
    assert "Comment: Database created by oned" in capsys.readouterr().out
    empty = Store(tmp_path / "empty" / "one.db")
    empty.close()
    assert run("version", "-s", empty.path) == 1
    assert run("version", "-s", tmp_path / "none.db") == 255


@pytest.mark.parametrize(("name", "server_id"), [("server-3", 3), ("server-9", 4)])
def test_a_first_server_keeps_its_id_or_gets_one_that_none_had(
    database, tmp_path, monkeypatch, name, server_id
):

    assert run("backup", tmp_path / "zone.bck", "-s", database) == 0
    authority = pki.create_authority(tmp_path / "authority")
    pki.issue_server(authority, name, hosts=(name,), directory=tmp_path / "peers")
    (tmp_path / "oned.conf").write_text(
        f'FEDERATION = [ SERVER_ID = "AUTO" ]\nPEER = [ DIRECTORY = "{tmp_path / "peers"}" ]\n'
    )
    monkeypatch.setenv("ONED_SERVER_NAME", name)
    monkeypatch.setenv("ONED_VAR", str(tmp_path / "new"))
    options = ("--first-server", "-c", tmp_path / "oned.conf")
    assert run("restore", tmp_path / "zone.bck", *options) == 0
    restored = Store(tmp_path / "new" / "one.db")
    zone = Zone.load(restored, LOCAL_ZONE)
    assert zone is not None
    assert [(i, server["NAME"]) for i, server in zone.servers.items()] == [(server_id, name)]
    facts = restored.state
    assert (facts.zone_uuid, facts.server_id) == (authority.zone_uuid, server_id)
    (member,) = restored.configurations()[-1][1].members
    assert (member.server_id, member.disk, member.voter) == (server_id, facts.disk, True)
    restored.close()


def test_backups_are_listed_and_deleted(database, tmp_path, capsys):
    folder = tmp_path / "backups"
    location = (folder / "zone.bck").as_uri()
    assert run("backup", "-s", database, "--to", location) == 0
    capsys.readouterr()
    assert run("backup-list", "-j", folder.as_uri()) == 0
    (found,) = json.loads(capsys.readouterr().out)
    assert (found["location"], found["size"] > 0) == (location, True)
    assert run("backup-list", location) == 0
    assert "is not a directory" in capsys.readouterr().err
    for _ in range(2):
        assert run("backup-delete", location) == 0
    assert list(folder.iterdir()) == []
    assert run("backup-delete", database.as_uri()) == 255
    assert "is no backup: its name does not end in .bck" in capsys.readouterr().err
    assert database.exists()


def test_a_report_tells_what_was_done_or_why_not(database, tmp_path, capsys):
    report, location = tmp_path / "report", tmp_path / "zone.bck"
    words = ("backup", "-s", database, "--to", location, "--report", report)
    assert run(*words) == 0
    told = json.loads(report.read_text())
    assert told["sha256"] == hashlib.sha256(location.read_bytes()).hexdigest()
    assert (told["index"], told["zone_uuid"], told["verified"]) == (1, "zone", False)
    assert told["size"] == location.stat().st_size
    assert run(*words) == 1
    assert "exists" in json.loads(report.read_text())["error"]
    far = ("backup", "--server", "http://127.0.0.1:1/RPC2", "--report", report)
    assert run(*far, "--to", location, "-f") == 1
    assert len(report.read_bytes()) < 3 * 1024
    assert run(*far) == 1
    assert "say where" in json.loads(report.read_text())["error"]
    assert run(*words, location) == 1
    assert "once" in json.loads(report.read_text())["error"]


def test_an_error_of_any_length_fits_into_the_report(database, tmp_path):
    report = tmp_path / "report"
    words = ("backup", "-s", database, "--to", f"gs://{'ä' * 5000}", "--report", report)
    assert run(*words) == 1
    assert len(report.read_bytes()) <= 3 * 1024
    assert json.loads(report.read_text())["error"].startswith("gs://ä")


@pytest.mark.parametrize("text", ["soon", "-1", "601", "nan"])
def test_time_to_reach_a_server_is_a_number(monkeypatch, tmp_path, capsys, text):
    auth = tmp_path / "auth"
    auth.write_text("oneadmin:secret")
    monkeypatch.setenv("ONE_AUTH", str(auth))
    monkeypatch.setenv("ONE_REACH_SECONDS", text)
    assert run("backup", "--server", "http://127.0.0.1:1/RPC2", "--to", tmp_path / "x.bck") == 255
    assert f"ONE_REACH_SECONDS is '{text}', not a number from 0 to 600" in capsys.readouterr().err


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")
@pytest.mark.parametrize("verb", ["restore", "prepare"])
def test_a_database_that_root_makes_belongs_to_the_servers_user(
    database, tmp_path, monkeypatch, verb
):
    backup, home = tmp_path / "zone.bck", tmp_path / "one"
    assert run("backup", backup, "-s", database) == 0
    home.mkdir()
    os.chown(home, 9869, 9870)
    (tmp_path / "one_auth").write_text("oneadmin:secret")
    (tmp_path / "oned.conf").touch()
    rebuild = {"id": "monday", "server": "server-0", "source": str(backup)}
    monkeypatch.setenv("ONED_REBUILD", json.dumps(rebuild))
    monkeypatch.setenv("ONED_SERVER_NAME", "server-0")
    monkeypatch.setenv("ONED_VAR", str(home))
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "one_auth"))
    words = [backup] if verb == "restore" else []
    assert run(verb, *words, "-c", tmp_path / "oned.conf") == 0
    owners = {path.name: (path.stat().st_uid, path.stat().st_gid) for path in home.iterdir()}
    assert {"one.db", "one.db.lock", "one.db.synced"} <= set(owners)
    assert set(owners.values()) == {(9869, 9870)}


def test_options_of_mysql_are_accepted_and_answered(database, tmp_path, capsys):
    """As OpenNebula's own guide has them."""
    connection = ("-u", "oneadmin", "-p", "hush", "-d", "opennebula")
    backup = tmp_path / "zone.bck"
    assert run("backup", *connection, "--plain", "-v", "-s", database, backup) == 0
    said = capsys.readouterr()
    why = "the server's own database has all"
    assert said.err == f"-u, -p, -d not used, and not needed: {why}.\n"
    assert "hush" not in said.out
    restore = ("restore", "-f", "-s", database, "-t", "mysql", "-S", "localhost", "-P", "3306")
    assert run(*restore, backup) == 0
    assert "-t mysql, -S, -P not used" in capsys.readouterr().err
    assert run("backup", "-f", "--plain", "-t", "sqlite", "-s", database, backup) == 0
    assert capsys.readouterr().err == ""
    assert run("backup", "-f", "--federated", "-s", database, backup) == 255
    assert "leave --federated out" in capsys.readouterr().err


def test_log_is_printed_as_sql(database, capsys):
    store = Store(database)
    index, term = store.last()
    long = "it's " * 100
    for number, name in enumerate(("a", "b"), start=1):
        statement = Statement("INSERT INTO system_attributes VALUES (?, ?)", (name, long))
        entry = Entry(Index(index + number), term, encode(Change((statement,))))
        store.write(Write(None, None, (entry,), Index(index + 1), ()))
    assert run("log", "-s", database) == 0  # while a server runs
    store.close()
    said = capsys.readouterr().out
    assert f"-- {index + 1}, term {term}, applied\n" in said
    assert f"-- {index + 2}, term {term}, not applied\n" in said
    assert "INSERT INTO system_attributes VALUES ('a', 'it''s it''s" in said
    assert max(map(len, said.splitlines())) < 300
    assert run("log", "-s", database, "--first", index + 1, "--last", index + 1, "--full") == 0
    _, sql = capsys.readouterr().out.splitlines()
    connection = sqlite3.connect(":memory:")
    connection.execute("CREATE TABLE system_attributes (name, body)")
    connection.execute(sql)
    assert connection.execute("SELECT * FROM system_attributes").fetchall() == [("a", long)]
    connection.close()


@pytest.mark.parametrize(
    ("head", "said"),
    [
        ("-- MySQL dump 10.13  Distrib 5.5.68\n--\n-- Host: localhost\n", "a MySQL dump"),
        ("/*M!999999\\- enable the sandbox mode */ \n-- MariaDB dump 10.19\n", "a MySQL dump"),
        ("DROP TABLE IF EXISTS logdb;\nPRAGMA foreign_keys=OFF;\n", "an SQL dump"),
    ],
)
def test_a_dump_is_called_by_its_name(database, tmp_path, capsys, head, said):
    dump = tmp_path / "mysql_localhost_opennebula_2017-6-1_11:52:47.sql"
    before = database.read_bytes()
    for content in (head.encode(), gzip.compress(head.encode())):
        dump.write_bytes(content)
        for command in (("restore", "-f", "-s", database), ("verify",)):
            assert run(*command, dump) == 255
            assert f"{dump} is {said}" in capsys.readouterr().err
    assert database.read_bytes() == before


@pytest.mark.parametrize("backup", [gzip.compress(b'{"format":1}'), b"age-encryption.org/v1\n"])
def test_a_backup_that_was_compressed_is_called_so(tmp_path, capsys, backup):
    (packed := tmp_path / "one.bck.gz").write_bytes(gzip.compress(backup))
    assert run("verify", packed) == 255
    assert "run gunzip" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("server_id", "advice"),
    [
        ("3", "no other server. Unless one was added since, repeat the command with --force"),
        ("7", "onezone server-add 0 --name NAME"),
        ("-1", "onezone server-add 0 --name NAME"),
    ],
)
def test_after_a_restore_the_advice_is_for_this_server(
    database, monkeypatch, capsys, server_id, advice
):
    tmp_path = database.parent
    assert run("backup", tmp_path / "zone.bck", "-s", database) == 0
    (tmp_path / "oned.conf").write_text(f"FEDERATION = [ SERVER_ID = {server_id} ]\n")
    monkeypatch.delenv("ONED_SERVER_NAME", raising=False)
    monkeypatch.setenv("ONED_VAR", str(tmp_path / "new"))
    assert run("restore", tmp_path / "zone.bck", "-c", tmp_path / "oned.conf") == 0
    assert advice in capsys.readouterr().out


def test_a_restored_member_of_a_larger_zone_waits_for_its_leader(database, monkeypatch, capsys):
    other = Member(ServerId(4), "server-4", "http://b:2633/RPC2", "b:2635", voter=True)
    rewrite(database, Change(), SERVER, other)
    advice = "the zone knows this server as server-3 (id 3)"
    test_after_a_restore_the_advice_is_for_this_server(database, monkeypatch, capsys, "3", advice)


def test_the_advice_names_the_id_of_the_zone(database, tmp_path, monkeypatch, capsys):
    own = attributes.put(*Membership(zone_id=100).row())
    rewrite(database, Change((*own, Zone(oid=100, name="east").insert())), SERVER)
    backup, config = tmp_path / "zone.bck", tmp_path / "oned.conf"
    assert run("backup", backup, "-s", database) == 0
    config.write_text("FEDERATION = [ SERVER_ID = -1 ]\n")
    monkeypatch.setenv("ONED_VAR", str(tmp_path / "new"))
    (tmp_path / "one_auth").write_text("oneadmin:secret")
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "one_auth"))
    monkeypatch.setenv("ONED_SERVER_NAME", "a")
    monkeypatch.setenv("ONED_REBUILD", '{"id": "1", "server": "a", "inactive": true}')
    for words, advice in (
        (("restore", backup), "onezone server-add 100 --name NAME"),
        (("restore", backup, "-f", "--first-server"), "'onezone show 100'"),
        (("restore", backup, "-f", "--first-server", "--inactive"), "'onezone activate 100'"),
        (("prepare",), "'onezone activate 100'"),
    ):
        assert run(*words, "-c", config) == 0
        assert advice in capsys.readouterr().out


def test_a_malformed_url_gets_a_message(capsys):
    assert exit_code(onedb, "onedb", ["verify", "file://["]) == 255
    assert capsys.readouterr().err == "file://[: Invalid IPv6 URL\n"


def test_version_and_history_have_opennebulas_lines(database, capsys):
    assert run("version", "-v", "-s", database) == 0
    assert re.match(
        r"Version: (.*)\nComment: .*\nShared: \1\nLocal:  \1\nRequired shared version: \1\n",
        capsys.readouterr().out,
    )
    assert run("history", "-s", database) == 0
    assert re.fullmatch(
        r"Version:   .*\nTimestamp: \d\d/\d\d \d\d:\d\d:\d\d\nComment:   Database created .*\n\n",
        capsys.readouterr().out,
    )


def test_a_database_of_a_newer_release_is_not_checked(database, capsys):
    with closing(sqlite3.connect(database)) as connection, connection:
        connection.execute("REPLACE INTO system_attributes VALUES (?, '99')", (LEVEL,))
    assert run("version", "-s", database) == 3
    assert run("fsck", "-s", database) == 255
    assert capsys.readouterr().err.count("newer release") == 2


def test_fsck_refuses_what_is_no_database_of_a_zone(database, tmp_path, capsys):
    assert run("fsck", "--dry", "-s", database) == 0
    (tmp_path / "text").write_text("no database" * 100)
    (tmp_path / "cut").write_bytes(database.read_bytes()[:8192])
    (tmp_path / "empty").touch()
    for name in ("text", "cut", "empty", "missing"):
        assert run("fsck", "-s", tmp_path / name) == 255
        assert name in capsys.readouterr().err
    assert run("fsck", "--repair", "-s", database) == 255


def test_the_version_of_an_empty_file_is_that_it_holds_no_zone(tmp_path, capsys):
    (empty := tmp_path / "empty").touch()
    assert run("version", "-s", str(empty)) == 1
    assert "holds no zone" in capsys.readouterr().err
