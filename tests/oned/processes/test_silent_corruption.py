"""A letter that a disk has changed in a row is found, and the zone's content takes its place."""

import re
import time
from pathlib import Path

import pytest

from tests.oned.processes.local_zone import LocalZone, Writer

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

SECONDS = 60
DOCUMENT_TYPE = 7
RIGHT, WRONG = "a-text-to-be-kept", "a-text-to-be-kepd"


def until(condition, what: str) -> None:
    end = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < end, f"not in time: {what}"
        time.sleep(0.05)


def database(zone: LocalZone, server: dict) -> Path:
    return zone.directory / server["name"] / "var" / "one.db"


def change_a_letter(path: Path) -> None:
    """As a disk does: no checksum of SQLite's is there to notice."""
    data = path.read_bytes()
    assert RIGHT.encode() in data
    for found in re.finditer(RIGHT.encode(), data):
        with path.open("r+b") as file:
            file.seek(found.start())
            file.write(WRONG.encode())


def was_replaced(zone: LocalZone, server: dict, disk: str) -> bool:
    """Whether the server votes again with another database, and the wrong one is kept."""
    own, leading = zone.status(server), zone.status(zone.leader())
    return (
        own is not None
        and own["disk"] != disk
        and own["database"] == "ok"
        and all(member["voter"] for member in leading["members"])
        and any(
            WRONG.encode() in kept.read_bytes()
            for kept in database(zone, server).parent.glob("one.db.damaged-*")
        )
    )


def test_a_changed_letter_is_found_on_a_follower_and_on_the_leader(tmp_path):
    zone = LocalZone(tmp_path / "zone")
    zone.up()
    writer = None
    try:
        client = zone.client(zone.leader())
        client.document.allocate(f'NAME="one"\nTEXT="{RIGHT}"', DOCUMENT_TYPE)
        # Its page is full, so that no later write brings the right text back.
        for number in range(8):
            client.document.allocate(f'NAME="{number}"\nTEXT="{"x" * 700}"', DOCUMENT_TYPE)
        zone.down()  # what was written ahead is in the database file now
        for server in zone.listed():
            with (zone.directory / server["name"] / "oned.conf").open("a") as configuration:
                configuration.write("RAFT = [ CORRUPTION_CHECK = 1 ]\n")
        zone.up()
        writer = Writer(zone, 1)
        writer.start()
        leader = zone.leader()
        follower = next(s for s in zone.listed() if s["name"] != leader["name"])
        for server in (follower, leader):
            disk = zone.status(server)["disk"]
            change_a_letter(database(zone, server))
            until(lambda s=server, d=disk: was_replaced(zone, s, d), "its database is replaced")
        writer.stop()
        assert writer.failure is None
        for server in zone.listed():
            pool = zone.client(server).documentpool.info(-2, -1, -1, DOCUMENT_TYPE)
            (kept,) = (each for each in pool.get_DOCUMENT() if each.get_NAME() == "one")
            assert kept.get_TEMPLATE()["TEXT"] == RIGHT
    finally:
        if writer is not None:
            writer.stopping.set()
        zone.down()
