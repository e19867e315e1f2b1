"""Which source of a restore is the newest, and when other servers are the better way."""

from itertools import permutations

import pytest

from oned.base.errors import StorageError
from oned.cli.server.onedb.sources import Candidate, Kind, newest_first
from oned.raft.types import Member, ServerId
from oned.server.survivors import Server, objection
from oned.storage.archive.catalog import Name

FIRST, REBUILT = Name("zone", "a", "a"), Name("zone", "a", "b")


def source(kind, history, position, time_us, **more):
    return Candidate(Kind(kind), kind, history, position, time_us, **more)


NEWER_AND_OLDER = {
    "a lagging server received its last entry late": (
        source("archive", FIRST, (2, 315), 100),
        source("database", FIRST, (2, 286), 200),
    ),
    "an idle zone's archive has only heartbeats": (
        source("database", FIRST, (2, 315), 100),
        source("archive", FIRST, (2, 315), 200),
    ),
    "a deposed leader has a long uncommitted tail": (
        source("backup", FIRST, (3, 300), 100),
        source("database", FIRST, (2, 400), 200),
    ),
    "the zone went back in time, and abandoned a longer log": (
        source("database", REBUILT, (2, 100), 300),
        source("backup", FIRST, (5, 900), 200),
    ),
    "the zone was rebuilt without this server": (
        source("archive", REBUILT, (2, 100), 300),
        source("database", FIRST, (5, 900), 200),
    ),
    "the backup is from before the server had a CA": (
        source("archive", FIRST, (2, 20), 200),
        source("backup", FIRST._replace(zone="solo"), (1, 10), 100),
    ),
    "a standby shares its primary's archive, or a clock was wrong": (
        source("database", REBUILT, (2, 100), 100, ancestors=("a",)),
        source("archive", FIRST, (5, 900), 200),
    ),
}


@pytest.mark.parametrize("case", NEWER_AND_OLDER)
def test_the_newer_source_comes_first(case):
    for order in permutations(NEWER_AND_OLDER[case]):
        assert newest_first(order) == list(NEWER_AND_OLDER[case])


def test_other_zones_and_unreadable_sources_are_left_out():
    own = source("backup", FIRST, (1, 1), 1)
    damaged = Candidate(Kind.DATABASE, "one.db", fault=StorageError("damaged"))
    copy = source("archive", FIRST._replace(zone="copy"), (9, 9), 9)
    stranger = source("archive", Name("solo", "c", "c"), (9, 9), 9)
    assert newest_first([damaged, own, copy, stranger]) == [own]
    assert newest_first([damaged]) == []


def test_a_newer_survivor_is_no_objection_if_the_source_has_its_log():
    members = [Member(ServerId(number), f"s{number}", "", "", voter=True) for number in range(3)]
    servers = [Server(members[0], is_left=True, last=(2, 300)), *map(Server, members[1:])]
    assert objection(servers, (2, 299)) == "s0 has a newer log. Run the command there"
    assert objection(servers, (2, 300)) == ""
