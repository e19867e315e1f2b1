"""What a standby reads from its primary's archive."""

import pytest

from oned.base.errors import StorageError
from oned.model.tables.entry import Change, Statement, encode
from oned.raft.types import Entry, Index, Term
from oned.storage import snapshot
from oned.storage.archive import segments, tailing
from oned.storage.archive.catalog import Point, Segment
from oned.storage.archive.files import Archive
from oned.storage.archive.segments import Timed
from tests.oned.storage.archiving import world

__all__ = ["world"]  # a fixture


class Standby:
    """Follows a new zone from its first base."""

    def __init__(self, site):
        self.site, self.primary = site, site.zone()
        self.primary.lead()
        (history,) = site.histories()
        base = history.windows[0].bases[0]
        self.name, self.point, self.time_us = history.name, base.end, base.time_us
        self.fail_over()

    def fail_over(self):
        self.tail = tailing.Tail(str(self.site.root), self.site.folder())

    def read(self):
        """Return the names that the next batch writes."""
        self.batch = self.tail.read(self.name, self.point, self.time_us)
        for each in self.batch.entries:
            self.point, self.time_us = Point(*each[:3]), each.time_us
        return "".join(it.statements[0].parameters[0] for it in self.batch.entries)


@pytest.fixture
def standby(world):
    return Standby(world)


def test_each_entry_comes_once_in_bounded_batches(standby, monkeypatch):
    monkeypatch.setattr(tailing, "BATCH_ENTRIES", 2)
    for names in ("abcde", "f"):
        standby.primary.write(names)
        standby.primary.lead()
    assert (standby.read(), standby.batch.is_behind) == ("ab", True)
    standby.tail.read(standby.name, standby.point, 0)  # this batch is not applied
    assert standby.read() == "cd"
    standby.fail_over()
    assert [standby.read() for _ in range(3)] == ["e", "f", ""]
    assert (standby.batch.is_behind, standby.batch.error) == (False, "")
    standby.primary.write("g")
    standby.primary.lead()
    assert standby.read() == "g"


def test_an_idle_primary_causes_no_lag(standby):
    standby.read()
    standby.site.time_us += 10**9
    until_us = standby.primary.lead().until_us
    assert (standby.read(), standby.batch.until_us) == ("", until_us)


def test_it_waits_at_a_gap_until_that_is_filled(standby):
    for name in "abc":
        standby.primary.write(name)
        standby.primary.lead()
    missing = standby.site.files("log")[-2]
    hidden = missing.rename(missing.with_name("hidden"))
    assert (standby.read(), standby.read(), standby.batch.is_behind) == ("a", "", True)
    assert "gap between entries 2 and 4" in standby.batch.error
    hidden.rename(missing)
    assert (standby.read(), standby.read(), standby.batch.error) == ("b", "c", "")


def test_it_stops_at_a_damaged_file(standby):
    standby.primary.write("a")
    standby.primary.lead()
    standby.site.files("log")[-1].write_bytes(b"damaged")
    assert (standby.read(), standby.batch.is_behind) == ("", True)
    assert "checksum is wrong" in standby.batch.error


def test_it_stops_at_a_fork(standby):
    clone = standby.primary.copy()
    clone.lead()
    standby.primary.write("a")
    standby.primary.lead()
    assert standby.read() == "a"
    clone.write("xy")
    clone.appender.append(standby.site.now())
    assert (standby.read(), standby.batch.is_behind) == ("", True)
    assert "two different entries 2" in standby.batch.error


def test_it_reads_its_history_to_the_end_and_names_the_next(standby):
    standby.primary.write("a")
    standby.primary.lead()
    rebuilt = standby.primary.copy().rebuild()
    rebuilt.write("b")
    later = rebuilt.lead().history
    assert (standby.read(), standby.batch.is_behind) == ("a", True)
    assert f"continues as history {later}" in standby.batch.error


@pytest.mark.parametrize(
    "data",
    [
        b"[2,[]]",
        encode(Change((Statement("INSERT INTO later (oid) VALUES (?)", (1,)),))),
        encode(Change((Statement("UPDATE vm_pool SET later = ? WHERE oid = ?", (1, 1)),))),
        encode(Change((Statement("DELETE FROM logdb WHERE log_index = ?", (1,)),))),
    ],
)
def test_it_stops_before_an_entry_of_a_newer_release(standby, data):
    standby.primary.write("a")
    standby.primary.lead()
    assert standby.read() == "a"
    entry, path = Entry(Index(3), Term(1), data), standby.site.folder() / "segment"
    segments.write(path, standby.point, [Timed(entry, 1)])
    segment = Segment(2, segments.point(entry), 1, snapshot.checksum(path))
    Archive(str(standby.site.root)).put(standby.name, segment, path)
    assert (standby.read(), standby.batch.is_behind) == ("", True)
    assert "entry 3 of the primary is of a newer release" in standby.batch.error


def test_another_zones_archive_is_an_error(standby):
    standby.name = standby.name._replace(origin="00000000")
    with pytest.raises(StorageError, match="has no history"):
        standby.read()
