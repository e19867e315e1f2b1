"""Three real servers, each with a MariaDB of its own that is killed, stopped and comes back."""

from __future__ import annotations

import signal
import time
from contextlib import ExitStack

import pytest

from lab import mariadb
from oned.config import load_config
from oned.storage import tables
from tests.oned.processes.local_zone import LocalZone, Writer
from tests.oned.processes.machines import Machine

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SERVERS = 3
AWAITED_SECONDS = 30.0


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    with ExitStack() as stack:
        databases = [stack.enter_context(mariadb.in_memory()) for _ in range(SERVERS)]
        made = LocalZone(tmp_path_factory.mktemp("zone"), SERVERS, databases)
        made.up()
        stack.callback(made.down)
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


def condition_of(zone: LocalZone, server: dict) -> str:
    return (zone.status(server) or {}).get("database", "")


def schema_of(zone: LocalZone, server: dict) -> str:
    return load_config(zone.directory / server["name"] / "oned.conf").database.schema


def in_mysql(zone: LocalZone, server: dict) -> dict[str, str]:
    schema, database = schema_of(zone, server), database_of(zone, server)
    return {
        table: database.run(f"SELECT * FROM {table} ORDER BY 1", schema)
        for table in tables.REPLICATED
    }


def wait_until_equal(zone: LocalZone) -> None:
    """Every schema has what every other one has, and what was written last."""
    first, *others = zone.listed()
    wait_until(
        lambda: all(in_mysql(zone, other) == in_mysql(zone, first) for other in others), "equal"
    )


@pytest.mark.parametrize("how", ["killed", "stopped"])
def test_leader_without_its_database_gives_way_and_comes_back(zone, how):
    old = zone.leader()
    writer = Writer(zone, 0)
    writer.start()
    wait_until(lambda: writer.acknowledged, "written")
    database = database_of(zone, old)
    database.kill(signal.SIGKILL if how == "killed" else signal.SIGSTOP)
    expected = "failed" if how == "killed" else "stuck"
    wait_until(lambda: condition_of(zone, old) == expected, expected)
    assert wait_until(lambda: (new := zone.leader())["name"] != old["name"] and new, "led again")
    before = len(writer.acknowledged)
    wait_until(lambda: len(writer.acknowledged) > before, "written again")
    if how == "killed":
        database.start()
    else:
        database.kill(signal.SIGCONT)
    wait_until(lambda: condition_of(zone, old) == "ok", "well")
    writer.stop()
    assert writer.failure is None
    wait_until_equal(zone)
    documents = in_mysql(zone, old)["document_pool"].splitlines()
    assert writer.acknowledged.keys() <= {int(row.partition("\t")[0]) for row in documents}


def test_dump_of_a_single_server_stays_inactive_beside_it(tmp_path):
    original, copy = Machine(tmp_path / "original"), Machine(tmp_path / "copy")
    with mariadb.in_memory() as database:
        database.attach(tmp_path / "original", "original")
        database.attach(tmp_path / "copy", "copy")
        with original.serving():
            database.load("copy", database.dump("original"))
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
