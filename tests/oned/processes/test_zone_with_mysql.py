"""Three real servers, each with a MariaDB of its own that is killed, stopped and comes back."""

import shutil
import signal
import time
from contextlib import ExitStack, contextmanager

import pymysql
import pytest

from lab import mariadb
from oned.config import load_config
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.machines import Machine

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SERVERS = 3
AWAITED_SECONDS = 30.0


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    with ExitStack() as stack:
        databases = [stack.enter_context(mariadb.in_memory()) for _ in range(SERVERS)]
        made = LocalZone(tmp_path_factory.mktemp("zone"), SERVERS, databases)
        stack.callback(made.down)
        made.up()
        yield made


def wait_until(condition, what: str):
    end = time.monotonic() + AWAITED_SECONDS
    while time.monotonic() < end:
        if found := condition():
            return found
        time.sleep(0.05)
    raise AssertionError(f"not {what} after {AWAITED_SECONDS:g} s")


def database_of(zone: LocalZone, server: dict):
    return zone.databases[int(server["name"].rpartition("-")[2])]


def behind(zone: LocalZone, server: dict) -> dict[str, str]:
    """The remedy for each copy that this server lists as behind, by the name of its owner."""
    return {
        problem["server"]: problem["remedy"]
        for problem in zone.status(server)["problems"]
        if problem["name"] == "mysql_behind"
    }


def schema_of(zone: LocalZone, server: dict) -> str:
    return load_config(zone.directory / server["name"] / "oned.conf").database.schema


def in_mysql(zone: LocalZone, server: dict) -> dict[str, list[tuple]]:
    return database_of(zone, server).tables(schema_of(zone, server))


@contextmanager
def cursor_of(zone: LocalZone, server: dict):
    socket, schema = str(database_of(zone, server).socket), schema_of(zone, server)
    connection = pymysql.connect(unix_socket=socket, user="root", database=schema, autocommit=True)
    with connection, connection.cursor() as cursor:
        yield cursor


def wait_until_equal(zone: LocalZone) -> None:
    """Every schema has what every other one has, and what was written last."""
    first, *others = zone.listed()
    wait_until(
        lambda: all(in_mysql(zone, other) == in_mysql(zone, first) for other in others), "equal"
    )


DELAY = "CREATE TRIGGER delay BEFORE INSERT ON document_pool FOR EACH ROW SET @slept = SLEEP(0.3)"
"""Keeps MySQL healthy, but slow enough to lose any race with a caller that does not wait for it."""


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_healthy_copy_has_a_write_before_its_server_shows_it(zone, role):
    leader = zone.leader()
    server = next(one for one in zone.listed() if (one == leader) == (role == "leader"))
    wait_until_equal(zone)
    wait_until(lambda: not behind(zone, leader), "in step")
    with cursor_of(zone, server) as cursor:
        cursor.execute(DELAY)
        try:
            for _ in range(3):
                oid = zone.client(leader).document.allocate('NAME="prompt"', 7)
                if server != leader:
                    zone.client(server).document.info(oid)
                assert cursor.execute(f"SELECT 1 FROM document_pool WHERE oid = {oid}") == 1
        finally:
            cursor.execute("DROP TRIGGER delay")


@contextmanager
def broken(zone: LocalZone, server: dict, how: str):
    if how == "locked":
        with cursor_of(zone, server) as cursor:
            cursor.execute("FLUSH TABLES WITH READ LOCK")
            yield
        return
    database = database_of(zone, server)
    database.kill(signal.SIGKILL if how == "killed" else signal.SIGSTOP)
    try:
        yield
    finally:
        database.revive()


@pytest.mark.parametrize(
    ("how", "count", "remedy"),
    [
        ("frozen", 1, "Check MySQL's process"),
        ("frozen", SERVERS, "Check MySQL's process"),
        ("killed", SERVERS, "Start MySQL"),
        ("locked", SERVERS, "holds the lock"),
    ],
)
def test_zone_goes_on_without_mysql_and_catches_it_up(zone, how, count, remedy):
    leader = zone.leader()
    term, written = zone.status(leader)["term"], set()
    victims = sorted(zone.listed(), key=lambda server: server != leader)[:count]

    def write_and_count(text: str) -> int:
        for server in zone.listed():
            client = zone.client(server)
            written.add(client.document.info(client.document.allocate('NAME="during"', 7)).ID)
            assert zone.status(server)["database"] == "ok"
        return sum(text in advice for advice in behind(zone, leader).values())

    with ExitStack() as faults:
        for victim in victims:
            faults.enter_context(broken(zone, victim, how))
        wait_until(lambda: write_and_count(remedy) == count, "reported")
    wait_until(lambda: write_and_count("") == 0, "caught up")
    wait_until_equal(zone)
    assert written <= {row[0] for row in in_mysql(zone, leader)["document_pool"]}
    assert zone.status(leader)["term"] == term


def test_quiet_zone_reports_and_survives_a_restart_of_each_mysql(zone):
    leader = zone.leader()
    term = zone.status(leader)["term"]
    for server in zone.listed():
        with broken(zone, server, "killed"):
            wait_until(lambda name=server["name"]: name in behind(zone, leader), "reported")
    zone.client(leader).document.allocate('NAME="restarted"', 7)
    wait_until(lambda: not behind(zone, leader), "caught up")
    wait_until_equal(zone)
    assert zone.status(leader)["term"] == term


def test_check_agrees_with_the_start(tmp_path):
    machine = Machine(tmp_path)
    with mariadb.in_memory() as database:
        database.attach(tmp_path, "one")
        database.run("CREATE TABLE user_pool (oid INT)", "one")
        for command in ("check", "serve"):
            assert "oned did not make there" in machine.run("oned", command, code=1)
        database.run("DROP DATABASE one")
        with machine.serving():
            assert "MySQL" not in machine.run("oned", "check")
            database.kill(signal.SIGSTOP)
        assert "runs without its copy in MySQL" in machine.run("oned", "check")
        with machine.serving():
            machine.run("onegroup", "create", "meanwhile")
            database.revive()
            groups = "SELECT name FROM group_pool"
            wait_until(lambda: "meanwhile" in database.run(groups, "one"), "copied")


def test_dump_of_a_single_server_stays_inactive_beside_it(tmp_path):
    original, copy = Machine(tmp_path / "original"), Machine(tmp_path / "copy")
    with mariadb.in_memory() as database:
        database.attach(tmp_path / "original", "original")
        database.attach(tmp_path / "copy", "copy")
        with original.serving():
            database.load("copy", database.dump("original"))
            shutil.copy(original.var / ".one/one_key", copy.var / ".one")  # It seals the archive.
            with copy.serving():
                assert copy.phase() == "inactive"
        with copy.serving():
            copy.run("onezone", "activate", 0)
            copy.wait_until_at_work()


def test_dump_of_the_leader_is_a_beginning_for_another_server(zone):
    leader = zone.leader()
    other = next(server for server in zone.listed() if server["name"] != leader["name"])
    client = zone.client(leader)
    client.document.allocate('NAME="before"', 7)
    wait_until_equal(zone)
    dump = database_of(zone, leader).dump(schema_of(zone, leader))
    disk = zone.status(other)["disk"]
    zone.kill(other)
    aside = zone.directory / "aside"
    aside.mkdir()
    for file in (zone.directory / other["name"] / "var").glob("one.db*"):
        file.rename(aside / file.name)
    database_of(zone, other).load(schema_of(zone, other), dump)
    client.document.allocate('NAME="after"', 7)
    zone.up()  # until it votes again
    assert zone.status(other)["disk"] != disk
    wait_until_equal(zone)
    log = (zone.directory / other["name"] / "oned.log").read_text()
    assert "snapshot installed here" not in log.rpartition("a dump in MySQL is taken")[2]
