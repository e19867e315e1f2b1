"""Imports from a real MariaDB, and from what its ``mariadb-dump`` writes."""

import pytest

from lab import mariadb
from oned.importing.staging import SourceError

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def server():
    with mariadb.in_memory() as running:
        running.run("CREATE USER reader@localhost IDENTIFIED BY 'sécret'")
        running.run("GRANT SELECT ON opennebula.* TO reader@localhost")
        running.run("CREATE DATABASE zabbix; CREATE TABLE zabbix.history (itemid INT, clock INT)")
        running.run("INSERT INTO zabbix.history VALUES (1, 2)")
        yield running


@pytest.fixture(params=["utf8mb4", "latin1"])
def schema(request, server, cloud):
    cloud.write_mysql(server, "opennebula", request.param)
    yield "opennebula"
    server.run("DROP DATABASE opennebula")


def dumped(server, path, *options):
    *others, last = options
    server.dump(last, f"--result-file={path}", *others)
    return path


def url(server):
    return f"mysql://reader@localhost/opennebula?socket={server.socket}"


def test_dumps_with_the_usual_options_equal_the_sqlite_file(
    imported, cloud, server, schema, tmp_path
):
    expected = imported(cloud).report.digest
    server.run(
        "CREATE TRIGGER t AFTER UPDATE ON acl FOR EACH ROW INSERT INTO acl VALUES (0,0,0,0,0);"
        "CREATE PROCEDURE p() INSERT INTO acl VALUES (0,0,0,0,0)",
        schema,
    )
    for options in (
        (schema,),
        ("--skip-extended-insert", "--complete-insert", "--hex-blob", schema),
        ("--compact", "--skip-quote-names", schema),
        ("--single-transaction", "--routines", "--no-autocommit", "--replace", schema),
        ("--skip-opt", "--insert-ignore", "--skip-comments", schema),
        ("--compatible=ansi", "--default-character-set=utf8mb4", schema),
        ("--default-character-set=binary", schema),
        ("--add-drop-database", "--databases", schema, "zabbix"),
        ("--all-databases",),
    ):
        zone = imported(dumped(server, tmp_path / "one.sql", *options))
        assert zone.texts("user", cloud.ana, "TEMPLATE/NOTE") == [cloud.note], options
        assert zone.report.digest == expected, options


@pytest.mark.parametrize("options", [(), ("--skip-comments",), ("--compact",)])
def test_a_dump_that_ends_after_any_statement_is_refused(
    imported, server, schema, tmp_path, options
):
    path = dumped(server, tmp_path / "one.sql", *options, schema)
    lines = path.read_bytes().splitlines(keepends=True)
    last_row = max(at for at, line in enumerate(lines) if b"<ZONE>" in line)
    for count in (*range(12, last_row, 23), last_row):
        path.write_bytes(b"".join(lines[:count]))
        with pytest.raises(SourceError, match=r"truncated|incomplete|no database of OpenNebula"):
            imported(path)


def test_a_server_is_read_by_a_user_who_may_only_select(imported, cloud, server, schema):
    before = server.dump(schema, "--skip-dump-date")
    zone = imported(url(server), password="sécret")
    assert zone.report.digest == imported(cloud).report.digest
    assert server.dump(schema, "--skip-dump-date") == before
    with pytest.raises(SourceError, match=r"mysql://reader@localhost/opennebula: Access denied"):
        imported(url(server), password="wrong")


def test_the_old_settings_name_the_server(imported, server, schema, tmp_path):
    (old := tmp_path / "oned.conf").write_text(
        f'DB = [BACKEND="mysql", SERVER="{server.socket}", USER="reader", PASSWD="sécret",'
        f' DB_NAME="{schema}"]'
    )
    report = imported("", old_config=old).report
    assert (report.status, report.objects["VM"]) == ("ready", 1)
    assert "cret" not in report.to_json()


def test_a_dump_with_two_clouds_is_refused(imported, cloud, server, schema, tmp_path):
    cloud.write_mysql(server, "second")
    path = dumped(server, tmp_path / "one.sql", "--databases", schema, "second")
    server.run("DROP DATABASE second")
    with pytest.raises(SourceError, match=r"several databases \(opennebula, second\)"):
        imported(path)
