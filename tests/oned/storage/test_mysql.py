"""The zone's tables in a real MariaDB: equal, once each, and one server's alone."""

import itertools
import os
import signal
import time
from contextlib import closing, contextmanager

import pymysql
import pytest

from lab import mariadb
from lab.mariadb import PASSWORD, USER, MariaDB
from lab.processes import wait_until
from oned.base.errors import DatabaseFailed, StorageError
from oned.config.settings import DatabaseSettings
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables.entry import Change, Statement, encode
from oned.raft.types import Configuration, Entry, Index, Member, ServerId, Term
from oned.raft.writes import Write
from oned.storage import backup, digests, mirror, mysql, tables
from oned.storage.backends import open_store
from oned.storage.digests import Range
from oned.storage.mirror import Mirror
from oned.storage.mirror_trouble import Trouble
from oned.storage.mysql import MySQL
from oned.storage.store import Store
from proof.fuzz.calls import Target

pytestmark = pytest.mark.integration

INSERT = "INSERT INTO system_attributes (name, body) VALUES (?, ?)"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def server():
    with mariadb.in_memory() as running:
        yield running


def settings(server: MariaDB, schema: str, **more) -> DatabaseSettings:
    given = {"server": str(server.socket), "user": USER, "password": PASSWORD} | more
    return DatabaseSettings(backend="mysql", schema=schema, **given)


class Schema:
    """One of a server that runs."""

    def __init__(self, server: MariaDB) -> None:
        self.server = server
        self.name = f"one{next(_numbers)}"
        server.run(f"CREATE DATABASE {self.name}")

    def open(self, name: str = "server-0", machine: str = "") -> Store:
        """The database of a server with this schema; in memory, too."""
        home = self.server.directory / self.name / (machine or name)
        return Store(home / "one.db", Mirror(MySQL(settings(self.server, self.name)), name))

    def run(self, sql: str) -> str:
        return self.server.run(sql, self.name)

    def dump(self, *options: str) -> str:
        return self.server.dump(self.name, *options)

    def load(self, dump: str) -> None:
        self.server.load(self.name, dump)

    @contextmanager
    def session(self, *statements: str):
        """Keep a session open that has run these statements."""
        socket = str(self.server.socket)
        with pymysql.connect(unix_socket=socket, user="root", database=self.name) as connection:
            for statement in statements:
                connection.query(statement)
            yield

    def rows(self, table: str) -> list[tuple]:
        connection = pymysql.connect(
            unix_socket=str(self.server.socket), user="root", database=self.name, charset="utf8mb4"
        )
        with connection, connection.cursor() as cursor:
            cursor.execute(f"SELECT {', '.join(tables.REPLICATED[table])} FROM {table}")
            return sorted(cursor.fetchall())


@pytest.fixture
def schema(server):
    return Schema(server)


def found(store: Store, name: str = "server-0") -> Store:
    """A zone of one server."""
    member = Member(ServerId(0), name, "http://a:2633", "a:2635", store.state.disk, voter=True)
    store.bootstrap(
        Change(), zone_uuid="zone", server_id=ServerId(0), configuration=Configuration((member,))
    )
    return store


def write(store: Store, *statements: tuple) -> None:
    """One entry, as a server alone has it: stored, applied and synced."""
    last, _ = store.last()
    change = Change(tuple(Statement(sql, tuple(values)) for sql, *values in statements))
    entry = Entry(Index(last + 1), Term(1), encode(change))
    store.write(Write(None, None, (entry,), entry.index, ()))
    store.sync()


def add(store: Store, *names: str) -> None:
    for name in names:
        write(store, (INSERT, name, "x"))


def wait_for_trouble(store: Store, trouble: Trouble | None) -> None:
    wait_until(lambda: store.mirror.trouble() is trouble, f"reporting {trouble}")


def assert_equal(store: Store, schema: Schema) -> None:
    wait_until(lambda: store.mirror.flush(30), "copied")
    for table, columns in tables.REPLICATED.items():
        here = store.rows(f"SELECT {', '.join(columns)} FROM {table}")
        assert schema.rows(table) == sorted(here), table
    assert schema.run("SELECT log_index, disk FROM replica").split() == [
        str(store.state.applied),
        store.state.disk,
    ]


RANDOM_CALLS = int(os.environ.get("ONEZONE_RANDOM_CALLS", "300"))
"""``make test-databases`` asks for 10,000."""


@pytest.mark.timeout(120 + RANDOM_CALLS // 10)
async def test_random_calls_leave_equal_tables_and_so_does_their_log(schema, tmp_path):
    target = Target(tmp_path, lambda _path: schema.open())
    beginning = schema.dump("--no-create-info")
    await target.start()
    for name in ("a", "A", "ä", "😀", "a\u0301"):
        await target.ask_admin("one.group.allocate", name)
    odd = "'\\%s? 😀\n\";--"
    await target.ask_admin("one.document.allocate", f"<T><NAME>a </NAME><X>{odd}</X></T>", 7)
    await target.ask_admin(
        "one.datastore.update", 1, "DS_MAD=dummy\nDATASTORE_CAPACITY_CHECK=NO", 1
    )
    for name in ("a", "A"):
        await target.ask_admin("one.image.allocate", f"NAME={name}\nSIZE=1", 1)
        await target.ask_admin("one.vn.allocate", f"NAME={name}\nVN_MAD=bridge", -1)
        await target.ask_admin("one.template.allocate", f"NAME={name}\nCPU=1\nMEMORY=1")
    await target.ask_admin("one.host.allocate", "host", "dummy", "dummy", -1)
    await target.ask_admin("one.template.instantiate", 0, "vm", False, "", False)
    await target.ask_admin("one.vm.deploy", 0, 0, False, -1, "")
    await target.ask_admin("one.vm.recover", 0, 3)
    target._before = target._others()
    for number in range(RANDOM_CALLS):
        await target.fuzz(1, number)
    await target.stop()
    store = schema.open()
    assert_equal(store, schema)
    assert len(schema.rows("group_pool")) >= 7
    assert len(schema.rows("open_orders")) >= 2
    store.close()
    schema.run("; ".join(f"DELETE FROM {table}" for table in ("replica", *tables.REPLICATED)))
    schema.load(beginning)
    assert schema.run("SELECT log_index FROM replica") == "1\n"
    store = schema.open()
    assert_equal(store, schema)
    store.close()


def test_names_are_told_apart_by_their_bytes(schema):
    store = found(schema.open())
    names = ("a", "A", "a ", " a", "a\0", "ä", "a\u0308", "ß", "ss", "😀", "😁", "a" * 127 + "😀")
    write(store, *((INSERT, name, "x") for name in names))
    assert_equal(store, schema)
    assert {row[0] for row in schema.rows("system_attributes")} >= set(names)
    for long in ("x" * 2**20, "'" * 2**21, "😀" * 2**21):  # as long as a change may be
        write(store, ("UPDATE system_attributes SET body = ? WHERE name = ?", long, "A"))
        assert_equal(store, schema)
    write(store, ("DELETE FROM system_attributes WHERE name = ?", "a"))
    assert_equal(store, schema)
    assert {row[0] for row in schema.rows("system_attributes")} >= set(names) - {"a"}
    store.close()


def test_entry_that_the_tables_refuse_is_in_neither(schema):
    store = found(schema.open())
    add(store, "a", "a", "b")
    assert_equal(store, schema)
    store.close()


@pytest.mark.parametrize("is_made", [False, True])
def test_commit_whose_answer_is_lost_counts_once(schema, monkeypatch, is_made):
    store = found(schema.open())
    add(store, "a")
    assert_equal(store, schema)
    commit = pymysql.connections.Connection.commit

    def lost(connection):
        monkeypatch.undo()
        if is_made:
            commit(connection)
        raise pymysql.OperationalError(2013, "Lost connection to MySQL server during query")

    monkeypatch.setattr(pymysql.connections.Connection, "commit", lost)
    add(store, "b")
    assert_equal(store, schema)
    assert pymysql.connections.Connection.commit is commit
    add(store, "c")
    assert_equal(store, schema)
    store.close()


def test_a_transaction_that_comes_late_finds_that_nobody_waits_for_it(schema):
    store = found(schema.open())
    add(store, "a")
    assert_equal(store, schema)
    change = "UPDATE system_attributes SET body = ? WHERE name = ?"
    schema.run("UPDATE replica SET log_index = 3; UPDATE system_attributes SET body = 'y'")
    write(store, (change, "z", "a"))
    assert_equal(store, schema)
    store.close()


def test_session_that_nobody_has_missed_yet_is_ended(schema):
    store = found(schema.open())
    add(store, "a")
    store.close()
    stale = MySQL(settings(schema.server, schema.name))
    stale.connect()
    stale.claim("server-0", store.state.disk)
    store.reopen()
    add(store, "b")
    assert_equal(store, schema)
    with pytest.raises(DatabaseFailed):
        stale.select("SELECT 1")
    stale.close()
    store.close()


def test_schema_of_another_server_is_refused_with_both_names(schema):
    store = schema.open()  # not even with a zone
    for number in (1, 2):
        with pytest.raises(StorageError, match=f"is used by server-0, and this is server-{number}"):
            schema.open(f"server-{number}")
    found(store).close()
    with pytest.raises(StorageError, match="holds the tables of server-0, and this is server-1"):
        schema.open("server-1")
    schema.open().close()


def test_lone_server_catches_up_after_optimize_table(schema):
    store = found(schema.open())
    add(store, "a")
    created = (
        "SELECT CREATE_TIME FROM information_schema.TABLES"
        " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'replica'"
    )
    before = schema.run(created)
    schema.run("DO SLEEP(1.1); OPTIMIZE TABLE replica")  # CREATE_TIME counts whole seconds.
    assert schema.run(created) != before
    add(store, "c")
    assert_equal(store, schema)
    store.close()


@pytest.mark.parametrize("password", ["grün", "pa€"])
def test_password_beyond_ascii_logs_in(server, schema, password):
    user = f"{schema.name}@localhost"
    server.run(
        f"SET NAMES utf8mb4; CREATE USER {user} IDENTIFIED BY '{password}';"
        f" GRANT ALL ON {schema.name}.* TO {user}"
    )
    database = MySQL(settings(server, schema.name, user=schema.name, password=password))
    store = found(Store(server.directory / schema.name / "one.db", Mirror(database, "server-0")))
    assert_equal(store, schema)
    store.close()


def test_dump_becomes_the_content_of_a_server_that_has_none(server, schema):
    store = found(schema.open())
    add(store, "a", "b")
    assert_equal(store, schema)
    dump = schema.dump()
    add(store, "c")
    other = Schema(server)
    other.load(dump)
    copy = other.open("server-1")
    assert copy.state.initialised
    assert copy.state.zone_uuid == "zone"
    assert copy.state.disk != store.state.disk
    assert (copy.state.applied, copy.state.server_id) == (3, -1)
    assert [each.name for each in copy.configurations()[-1][1].members] == ["server-0"]
    assert_equal(copy, other)
    # Over what a server has already it is one content too many: somebody must choose.
    copy.close()
    other.load(dump)
    copy = other.open("server-1")
    wait_for_trouble(copy, Trouble.FOREIGN)
    assert other.run("SELECT server FROM replica") == "server-0\n"
    other.run(f"DROP TABLE replica, {', '.join(tables.REPLICATED)}")
    assert_equal(copy, other)
    copy.close()
    store.close()


def test_tables_that_somebody_wrote_are_copied_again(schema):
    store = found(schema.open())
    add(store, "a", "b")
    which = Range("system_attributes")
    with store.read_back() as back:
        before = back.digest(which)
    assert_equal(store, schema)
    schema.run("UPDATE system_attributes SET body = 'y' WHERE name = 'a'")
    store._mirror._next_comparison = 0.0  # what the last one cost is forgotten
    with store.read_back() as back:
        add(store, "c")  # meanwhile
        assert back.digest(which) == before
    assert_equal(store, schema)
    schema.run("DROP TABLE system_attributes")
    add(store, "d")
    assert_equal(store, schema)
    store.close()


def write_until_full(store: Store) -> None:
    """The rows are small: MariaDB 10.11 has crashed when it ran out of space in a large one."""
    for number in range(20):
        write(store, *((INSERT, f"name-{number}-{row}", "x" * 2**12) for row in range(256)))


def test_database_without_space_is_full_until_there_is_some():
    space = "--innodb-data-file-path=ibdata1:12M:autoextend:max:{}M"
    with mariadb.in_memory("--innodb-file-per-table=OFF", space.format(20)) as small:
        schema = Schema(small)
        store = found(schema.open())
        write_until_full(store)
        wait_for_trouble(store, Trouble.FULL)
        small.end()
        larger = MariaDB(small.directory, "--innodb-file-per-table=OFF", space.format(80))
        larger.start()
        try:
            assert_equal(store, schema)
            store.close()
        finally:
            larger.end()


def test_schema_that_cannot_hold_a_zone_is_refused(server, schema, tmp_path, monkeypatch):
    schema.run("CREATE TABLE user_pool (oid INT)")
    with pytest.raises(StorageError, match=r"tables that oned did not make there \(user_pool\)"):
        schema.open()
    monkeypatch.setattr(mysql, "PACKET_BYTES", 32 << 20)
    with pytest.raises(StorageError, match="max_allowed_packet is 16384 KiB"):
        open_store(tmp_path / "one.db", settings(server, schema.name), "a", solo=True)
    for wrong in ({"password": "wrong"}, {"user": "nobody"}):
        with pytest.raises(StorageError, match="Access denied") as refused:
            open_store(tmp_path / "one.db", settings(server, "mysql", **wrong), "a", solo=True)
        assert not isinstance(refused.value, DatabaseFailed)  # waiting does not help
        assert "wrong" not in str(refused.value)


def test_a_schema_of_an_earlier_level_gains_tables_with_composite_keys(schema):
    found(schema.open()).close()
    latest = max(tables.LEVELS.values())
    schema.run(
        "; ".join(f"DROP TABLE {name}" for name, it in tables.LEVELS.items() if it == latest)
    )
    store = schema.open()
    for row in itertools.product(("A/B", "A_B", "a"), (2, 10), (-1, 1 << 48)):
        write(store, (REFERENCES.insert(row).sql, *row))
    write(store, (REFERENCES.delete(row).sql, *row))
    assert_equal(store, schema)
    part = digests.Range(REFERENCES.name, '["A/B", 2, -1]', '["a", 2, -1]')
    copy = MySQL(settings(schema.server, schema.name)).read(as_bytes=True)
    with store.read_back() as back:
        assert list(digests._rows(copy, part)) == list(back._rows(part))
        assert len(list(back._rows(part))) == 8
    copy.close()
    store.close()


@pytest.mark.parametrize("privileges", ["ALL", "SELECT"])
def test_schema_is_created_if_the_user_may(server, schema, tmp_path, privileges):
    user = f"{schema.name}@localhost"
    grant = f"GRANT {{}} ON {schema.name}.* TO {user}"
    server.run(f"DROP DATABASE {schema.name}; CREATE USER {user}; {grant.format(privileges)}")
    account = settings(server, schema.name, user=schema.name, password="")
    assert Mirror(MySQL(account), "a", solo=True).inspect(tmp_path / "one.db") is None
    assert schema.name not in server.run("SHOW DATABASES").split()
    with closing(found(open_store(tmp_path / "one.db", account, "a", solo=True))) as store:
        if privileges != "ALL":
            wait_for_trouble(store, Trouble.PRIVILEGES)
            server.run(grant.format("ALL"))
        assert_equal(store, schema)


def test_renamed_server_keeps_its_schema(schema):
    found(schema.open("fe0")).close()
    with closing(schema.open("server-0", machine="fe0")) as store:
        add(store, "a")
        assert_equal(store, schema)
    assert schema.run("SELECT server FROM replica") == "server-0\n"


@pytest.mark.parametrize("way", ["restore", "join"])
def test_follower_that_once_ran_alone_keeps_its_schema(schema, tmp_path, way):
    with closing(found(Store(tmp_path / "one.db"))) as leader:
        add(leader, "leader's")
        backup.write(leader.path, tmp_path / "backup")
    with closing(found(schema.open("fe1"))) as alone:
        add(alone, "a", "b")
    if way == "restore":
        for name in ("1", "2"):
            backup.restore(tmp_path / "backup", alone.path, replace=True, name=name)
    else:
        Store.put_aside(alone.path, foreign=True)
    with closing(schema.open("server-1", machine="fe1")) as follower:
        if way == "join":
            follower.install(tmp_path / "backup")
        assert_equal(follower, schema)


@pytest.mark.parametrize("owner", ["running", "stopped", "OpenNebula"])
def test_server_with_a_zone_starts_beside_a_foreign_schema_and_leaves_it(schema, tmp_path, owner):
    found(Store(tmp_path / "one.db")).close()
    with closing(found(schema.open())) as first:
        assert_equal(first, schema)
        if owner != "running":
            first.close()
        if owner == "OpenNebula":
            schema.run("CREATE TABLE logdb (log_index INT)")
        before = schema.dump("--skip-dump-date")
        name = "server-0" if owner == "OpenNebula" else "server-1"
        account = settings(schema.server, schema.name)
        with closing(open_store(tmp_path / "one.db", account, name, solo=False)) as second:
            add(second, "a")
            wait_for_trouble(second, Trouble.FOREIGN)
        assert schema.dump("--skip-dump-date") == before


def test_new_zone_waits_for_a_schema_that_may_hold_the_old_one(server, tmp_path):
    unreachable = DatabaseSettings(backend="mysql", server=str(server.directory / "none"))
    with pytest.raises(DatabaseFailed, match="Start MySQL"):
        open_store(tmp_path / "one.db", unreachable, "a", solo=True)
    with closing(open_store(tmp_path / "one.db", unreachable, "a", solo=False)) as joining:
        wait_for_trouble(joining, Trouble.DOWN)


def test_rebuild_without_a_new_index_reaches_the_copy(schema):
    with closing(found(schema.open())) as store:
        add(store, "a")
    with closing(Store(store.path)) as offline:
        offline.force_bootstrap(
            Change((Statement(INSERT, ("rebuilt", "x")),)),
            zone_uuid="",
            server_id=ServerId(-1),
            configuration=Configuration(),
        )
    with closing(schema.open()) as store:
        assert_equal(store, schema)


@contextmanager
def signalled(schema: Schema, number: signal.Signals):
    schema.server.kill(number)
    try:
        yield
    finally:
        schema.server.revive()


@contextmanager
def altered(schema: Schema, change: str, undo: str):
    schema.run(change)
    try:
        yield
    finally:
        schema.run(undo)


@contextmanager
def password_changed(schema: Schema):
    change = f"ALTER USER {schema.name}@localhost IDENTIFIED BY"
    with altered(schema, f"{change} 'new'", f"{change} ''"):
        sessions = f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER = '{schema.name}'"
        schema.run(f"KILL {schema.run(sessions)}")
        yield


SLOW = "CREATE TRIGGER slow_down BEFORE UPDATE ON replica FOR EACH ROW SET @slept = SLEEP(1.2)"
FAULTS = {
    "down": (Trouble.DOWN, signalled, signal.SIGKILL),
    "frozen": (Trouble.SLOW, signalled, signal.SIGSTOP),
    "table-lock": (Trouble.LOCKED, Schema.session, "LOCK TABLES system_attributes WRITE"),
    "global-lock": (Trouble.LOCKED, Schema.session, "FLUSH TABLES WITH READ LOCK"),
    "row-lock": (Trouble.LOCKED, Schema.session, "BEGIN", "SELECT * FROM replica FOR UPDATE"),
    "read-only": (Trouble.READ_ONLY, altered, "SET GLOBAL read_only=1", "SET GLOBAL read_only=0"),
    "slow": (Trouble.SLOW, altered, SLOW, "DROP TRIGGER slow_down"),
    "password": (Trouble.LOGIN, password_changed),
}


@pytest.mark.parametrize("name", FAULTS)
def test_fault_is_reported_without_writes_and_stops_nothing(schema, tmp_path, monkeypatch, name):
    monkeypatch.setattr(mysql, "LOCK_WAIT_SECONDS", 1)
    trouble, fault, *arguments = FAULTS[name]
    user = f"{schema.name}@localhost"
    schema.run(f"CREATE USER {user}; GRANT ALL ON {schema.name}.* TO {user}")
    account = settings(schema.server, schema.name, user=schema.name, password="")
    store = found(open_store(tmp_path / "one.db", account, "a", solo=True))
    add(store, "before")
    assert_equal(store, schema)
    with fault(schema, *arguments):
        wait_for_trouble(store, trouble)
        add(store, "during")
        store.close()
        store = open_store(tmp_path / "one.db", account, "a", solo=True)
        backup.write(store.path, tmp_path / "snapshot")
        store.install(tmp_path / "snapshot")
        store.abandon()
        store.reopen()
        add(store, "restarted")
        wait_until(store.mirror.trouble, "reported again")
    wait_for_trouble(store, None)
    wait_until(lambda: ("restarted", "x") in schema.rows("system_attributes"), "copied")
    assert_equal(store, schema)
    store.close()


def test_the_tables_of_a_new_schema_may_take_seconds(schema, monkeypatch):
    rows = MySQL._rows

    def slowly(self, sql, *values):
        if sql.startswith("CREATE TABLE"):
            time.sleep(2 * mirror.REPORT_SECONDS / len(tables.MYSQL))
        return rows(self, sql, *values)

    monkeypatch.setattr(MySQL, "_rows", slowly)
    with closing(found(schema.open())) as store:
        end = time.monotonic() + 3 * mirror.REPORT_SECONDS
        while time.monotonic() < end:
            assert store.mirror.trouble() is None
            time.sleep(0.05)
        assert_equal(store, schema)


@pytest.mark.parametrize("loss", ["schema", "table", "rows", "old-dump"])
def test_lost_content_comes_back_without_writes(schema, loss):
    with closing(found(schema.open())) as store:
        add(store, "a")
        assert_equal(store, schema)
        dump = schema.dump()
        add(store, "b", "c")
        assert_equal(store, schema)
        store.purge(retention=0, limit=10)
        statements = {
            "schema": f"DROP DATABASE {schema.name}",
            "table": "DROP TABLE system_attributes",
            "rows": "DELETE FROM system_attributes",
            "old-dump": dump,
        }
        schema.load(statements[loss])

        def is_back() -> bool:
            try:
                return len(schema.rows("system_attributes")) == 3
            except pymysql.Error:
                return False

        wait_until(is_back, "filled again")
        assert_equal(store, schema)


@pytest.mark.parametrize("is_purged", [False, True])
def test_long_outage_takes_bounded_memory(schema, monkeypatch, is_purged):
    monkeypatch.setattr(mirror, "QUEUE_BYTES", 10_000)
    with closing(found(schema.open())) as store:
        add(store, "a")
        with signalled(schema, signal.SIGSTOP):
            add(store, *map(str, range(2500)))
            assert len(store.mirror._queue) < 10
            if is_purged:
                assert store.purge(retention=1, limit=5000)
        assert_equal(store, schema)


def test_blocked_fill_does_not_hold_the_write_ahead_log(schema, tmp_path):
    with closing(found(schema.open())) as store:
        add(store, "a")
        assert_equal(store, schema)
        backup.write(store.path, tmp_path / "snapshot")
        with schema.session("BEGIN", "SELECT * FROM system_attributes FOR UPDATE"):
            store.install(tmp_path / "snapshot")
            wait_until(lambda: "DELETE FROM system_a" in schema.run("SHOW PROCESSLIST"), "filling")
            add(store, "b")
            assert store.checkpoint()
        assert_equal(store, schema)
