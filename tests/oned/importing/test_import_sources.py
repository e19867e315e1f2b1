"""Files are read by their content, never changed, and refused by name if they are not whole."""

import bz2
import gzip
import lzma
import sqlite3
from contextlib import closing

import pytest

from lab.opennebula import Database
from oned.importing.sources import tokens
from oned.importing.staging import SourceError


@pytest.fixture
def dump(cloud, tmp_path):
    cloud.write_dump(tmp_path / "one.sql")
    return tmp_path / "one.sql"


def changed(path, change):
    path.write_bytes(change(path.read_bytes()))
    return path


def as_sqlite3_writes(template):
    return lambda data: data.replace(b"'bootstrap'", b"'x'").replace(b"'7.4.0'", template)


@pytest.mark.parametrize(
    "change",
    [
        *(bytes, gzip.compress, bz2.compress, lzma.compress),
        lambda data: b"\xef\xbb\xbf" + data,
        lambda data: data.decode().encode("utf-16"),
        lambda data: b"PRAGMA foreign_keys=OFF;\n" + data.rstrip(),
        as_sqlite3_writes(rb"replace(replace('7\r4\n0','\r',char(46)),'\n',char(46))"),
        as_sqlite3_writes(rb"unistr('7\u002e4.0')"),
        as_sqlite3_writes(b"X'372e342e30'"),
    ],
)
def test_a_dump_gives_the_same_result_as_the_file(imported, cloud, dump, change):
    zone = imported(changed(dump, change))
    assert zone.report.digest == imported(cloud).report.digest
    assert zone.texts("user", cloud.ana, "TEMPLATE/NOTE") == [cloud.note]


def test_line_ends_of_windows_do_not_reach_the_values(imported, cloud, dump):
    zone = imported(changed(dump, lambda data: data.replace(b"\n", b"\r\n")))
    assert zone.texts("user", cloud.ana, "TEMPLATE/NOTE") == [cloud.note]


@pytest.mark.parametrize("has_escapes", [False, True])
def test_tokens_do_not_depend_on_where_the_buffer_ends(has_escapes):
    text = rb"a `b c` 'd''e\\' X'0f' -12 /* ' */ '\\\\' -- '" + b"\n'' 'f'"
    expected = [b"a", b"`b c`", rb"'d''e\\'", b"X'0f'", b"-", b"12", rb"'\\\\'", b"''", b"'f'"]
    for size in range(1, len(text)):
        chunks = iter([text[at : at + size] for at in range(0, len(text), size)])
        stream = tokens.Tokens(lambda _size, chunks=chunks: next(chunks, b""), lambda _text: None)
        stream.has_escapes = has_escapes
        assert list(iter(stream.next, tokens.END)) == expected


def test_a_write_ahead_log_is_read_and_nothing_beside_it_changes(imported, cloud, tmp_path):
    (old := tmp_path / "old").mkdir()
    cloud.write_sqlite(old / "one.db")
    with closing(sqlite3.connect(old / "one.db", isolation_level=None)) as daemon:
        daemon.execute("PRAGMA journal_mode = WAL")
        daemon.execute("UPDATE user_pool SET body = replace(body, '>ana<', '>anna<')")
        before = {path: path.read_bytes() for path in old.iterdir()}
        assert imported(old / "one.db").texts("user", cloud.ana, "NAME") == ["anna"]
        assert {path: path.read_bytes() for path in old.iterdir()} == before


def test_a_compressed_sqlite_file_is_read(imported, cloud, tmp_path):
    cloud.write_sqlite(path := tmp_path / "one.db")
    assert imported(changed(path, gzip.compress)).report.objects["VM"] == 1


@pytest.mark.parametrize("form", ["sqlite", "dump", "gzip"])
def test_a_truncated_file_is_refused(imported, cloud, tmp_path, form):
    path = tmp_path / "cut"
    (cloud.write_sqlite if form == "sqlite" else cloud.write_dump)(path)
    whole = gzip.compress(path.read_bytes()) if form == "gzip" else path.read_bytes()
    last_line = whole.rindex(b"COMMIT") if form == "dump" else len(whole) - 1
    for length in (len(whole) // 7, len(whole) // 2, len(whole) - 100, last_line):
        path.write_bytes(whole[:length])
        with pytest.raises(SourceError, match=r"/cut: .*truncated"):
            imported(path)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"", "is empty"),
        (b"\x89PNG\r\n\x1a\n\0\0", "no SQLite file and no SQL dump"),
        (b"<VM/>", "but XML"),
        (b"PORT = 2633\n", "line 1: PORT is no statement of a dump"),
        (b"--\n-- PostgreSQL database dump\n", "PostgreSQL"),
        (gzip.compress(b'{"format":1}\n', mtime=0), "backup of OneZone"),
        (b"CREATE TABLE history (a); INSERT INTO history VALUES (1);", "no database of OpenNebula"),
        (b"CREATE TABLE raft_state (name, value);", "a database of OneZone"),
        (b"INSERT INTO acl VALUES (1, 2, 3, 4, 5);", "--no-create-info"),
    ],
)
def test_a_foreign_file_is_refused_by_name(imported, tmp_path, content, cause):
    (tmp_path / "other").write_bytes(content)
    with pytest.raises(SourceError, match=f"/other: .*{cause}"):
        imported(tmp_path / "other")


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("ATTACH DATABASE '{made}' AS other", "ATTACH is no statement"),
        ("VACUUM INTO '{made}'", "VACUUM is no statement"),
        ("UPDATE user_pool SET name = 'x'", "UPDATE is no statement"),
        ("DELETE FROM acl", "DELETE is no statement"),
        ("INSERT INTO acl SELECT * FROM acl", "VALUES is expected"),
        ("INSERT INTO acl VALUES (writefile('{made}', 1), 1, 1, 1, 1)", "a number, a text or"),
        ("INSERT INTO acl VALUES (0, 1, 1, 1, 1)", "two rows with the key 0"),
        ("INSERT INTO acl VALUES (77, 1)", "has 2 values, not 5"),
        ("INSERT INTO acl VALUES (77, 'secret', 1, 1, 1)", "userset that is no whole number$"),
    ],
)
def test_statements_are_not_executed(imported, dump, tmp_path, statement, cause):
    text = dump.read_text()
    dump.write_text(f"{text}{statement.format(made=tmp_path / 'made')};\n")
    with pytest.raises(SourceError, match=f"line {text.count(chr(10)) + 1}: .*{cause}"):
        imported(dump)
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize("version", ["5.12", "6.6", "6.9", "8.0"])
def test_other_versions_are_refused_by_name(imported, version):
    with pytest.raises(SourceError, match=f"OpenNebula {version}.0, and only 6.8, 6.10 and 7.x"):
        imported(Database(version))


def test_a_database_without_a_table_is_refused(imported, cloud, tmp_path):
    cloud.write_sqlite(path := tmp_path / "one.db")
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("DROP TABLE history")
    with pytest.raises(SourceError, match="lacks the tables history"):
        imported(path)


def test_a_password_in_the_url_is_refused_and_not_repeated(imported):
    with pytest.raises(SourceError, match="set MYSQL_PWD") as refused:
        imported("mysql://oneadmin:hunter2@localhost/opennebula")
    assert "hunter2" not in str(refused.value)
