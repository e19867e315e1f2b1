"""Whose word counts: decisions on what is said in greetings."""

import secrets
import zlib
from types import SimpleNamespace

import pytest

from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import ForeignDatabase, Superseded
from oned.model.tables import zone_history
from oned.node.lineage import Lineage, Refusal, has_diverged, is_rolled_back
from oned.node.transport.codec import AppliedEntry, Hello, Holdings, Remembered
from oned.raft.log import Log
from oned.raft.messages import AppendReply, AppendRequest
from oned.raft.types import Configuration, Entry, Index, Member, ServerId, Term

OWN, PEER = "own disk", "peer's disk"


class Content:
    """A database, as far as its history goes."""

    def __init__(self, *beginnings: str) -> None:
        self.beginnings = [(1, text) for text in beginnings]
        self.state = SimpleNamespace(disk=OWN)

    def rows(self, _sql, _parameters=()):
        return self.beginnings


def core(*data: bytes, applied: int | None = None, leads: bool = False, term: int = 2):
    """A server whose log holds these entries after a base at index 1."""
    log = Log(
        None,
        base_index=Index(1),
        base_term=Term(0),
        last_index=Index(1),
        last_term=Term(0),
        configurations=[
            (Index(1), Configuration((Member(ServerId(1), "peer", "", "", disk=PEER, voter=True),)))
        ],
    )
    log.append([Entry(Index(at), Term(2), text) for at, text in enumerate(data, start=2)])
    last = log.last_index
    return SimpleNamespace(
        log=log,
        term=Term(term),
        initialised=True,
        applied=last if applied is None else applied,
        commit=last,
        leadership=object() if leads else None,
        configuration=log.configuration,
        writes=SimpleNamespace(durable=last, durable_term=Term(term)),
    )


def holdings(index: int = 2, term: int = 2, checksum: int | None = None, **more) -> Holdings:
    given = {"run": "r", "opened": (2, index), "promised": (2, index)} | more
    return Holdings(applied=AppliedEntry(Index(index), Term(term), checksum), **given)


def crc(data: bytes) -> int:
    return zlib.crc32(data)


@pytest.mark.parametrize(
    ("theirs", "ours", "diverged"),
    [
        (holdings(2, checksum=crc(b"a")), core(b"a", b"b"), False),
        (holdings(2, checksum=crc(b"x")), core(b"a", b"b"), True),
        (holdings(2), core(b"a", b"b"), False),  # compacted there: nobody can tell
        (holdings(2, term=1), core(b"a", b"b"), True),
        (holdings(2, term=1), core(b"a", b"b", applied=1), False),  # ours may be cut off yet
        (holdings(4, checksum=1), core(b"a", b"b"), False),  # it is ahead
        (holdings(4, checksum=1), core(b"a", b"b", leads=True), True),  # of the leader: never
        (holdings(4, checksum=1, promised=(3, 4)), core(b"a", b"b", leads=True), False),
        (holdings(0, term=0), core(b"a", b"b", leads=True), False),  # compacted here
    ],
)
def test_what_was_applied_is_compared_where_both_know_it(theirs, ours, diverged):
    assert has_diverged(ours, theirs) is diverged


def test_a_disk_that_holds_less_than_it_promised_is_an_older_copy():
    promised = Remembered(PEER, "r", (3, 7))
    assert is_rolled_back(PEER, (3, 6), promised)
    assert is_rolled_back(PEER, (2, 9), promised)
    assert not is_rolled_back(PEER, (3, 7), promised)
    assert not is_rolled_back(PEER, (4, 1), promised)
    assert not is_rolled_back("another disk", (1, 1), promised)
    assert not is_rolled_back(PEER, (1, 1), None)


# --- greetings -------------------------------------------------------------------


def lineage(*beginnings: str, **more) -> Lineage:
    return Lineage(
        SimpleNamespace(core=core(b"a", b"b", **more), store=Content(*beginnings)),
        secrets.token_hex,
    )


def greeting(name: str = "peer", *, holds: Holdings | None = None, **more) -> SimpleNamespace:
    hello = Hello(1, "z", ServerId(1), more.pop("disk", PEER), True, holds=holds, **more)
    return SimpleNamespace(name=name, hello=hello, remembered=None, refused="")


def connection(to: Lineage, holds: Holdings) -> SimpleNamespace:
    """One that is opened now, with its first greeting."""
    link = greeting(history=named("a"), holds=holds)
    link.remembered = to.remembers(link.name)
    return link


def named(*beginnings: str) -> str:
    return zone_history.read(Content(*beginnings))


def judged(by: Lineage, link: SimpleNamespace) -> str:
    by.greeted(link)
    return link.refused


def test_equal_histories_and_those_that_are_not_told_are_the_zones():
    assert judged(lineage("a"), greeting(history=named("a"))) == ""
    assert judged(lineage("a"), greeting(history=named("b"))) == Refusal.HISTORY
    assert judged(lineage("a"), greeting(history="")) == ""


def test_an_older_history_is_refused_and_a_newer_one_silences_this_server():
    assert judged(lineage("a", "b"), greeting(history=named("a"))) == Refusal.HISTORY
    with pytest.raises(Superseded, match="server-add"):
        lineage("a").greeted(greeting(history=named("a", "b")))
    # Who is no member founded a zone elsewhere, with a copy.
    assert judged(lineage("a"), greeting("stranger", history=named("a", "b"))) == Refusal.HISTORY


def test_in_a_zone_rebuilt_a_peer_without_a_history_must_have_got_its_data_here():
    founded = lineage("a", "b")
    assert judged(founded, greeting(disk=PEER)) == ""  # it was made a voter with this disk
    assert judged(founded, greeting(disk="another")) == Refusal.HISTORY
    empty = greeting(disk="new")
    empty.hello = Hello(1, "", ServerId(-1), "new", initialised=False)
    assert judged(founded, empty) == ""
    assert judged(founded, greeting(disk="new")) == ""


def test_a_peer_that_opened_less_than_it_acknowledged_is_refused():
    own = lineage("a")
    link = connection(own, holdings(2))
    assert judged(own, link) == ""
    own.heard(link, AppendReply(Term(2), ServerId(1), ServerId(0), True, Index(3), 0))
    assert judged(own, connection(own, holdings(2))) == ""  # entry 3 is not committed yet
    assert judged(own, connection(own, holdings(3, run="next"))) == ""
    assert judged(own, connection(own, holdings(2, run="next"))) == Refusal.ROLLED_BACK
    grown = holdings(3, run="next", opened=(2, 2))
    assert judged(own, connection(own, grown)) == Refusal.ROLLED_BACK
    link.hello = connection(own, grown).hello  # it reopened its database without a restart
    assert judged(own, link) == Refusal.ROLLED_BACK


@pytest.mark.parametrize("has_greeted", [True, False])
def test_a_greeting_that_a_later_run_has_overtaken_is_no_rollback(has_greeted):
    own = lineage("a")
    slow = connection(own, holdings(2, run="former"))
    if has_greeted:
        judged(own, slow)
    assert judged(own, connection(own, holdings(3, run="next"))) == ""
    assert judged(own, slow) == ""


def test_a_leader_that_opened_less_than_it_had_committed_on_its_disk_is_refused():
    own = lineage("a")
    link = connection(own, holdings(2))
    judged(own, link)
    # Its followers' disks were faster than its own: entry 4 may be lost in an ordinary crash.
    own.heard(link, AppendRequest(2, 1, 0, 4, 2, (), commit=4, round=1, promised=3))
    assert judged(own, connection(own, holdings(3, run="next"))) == ""
    assert judged(own, connection(own, holdings(2, run="next"))) == Refusal.ROLLED_BACK


def test_a_refusal_ends_with_a_new_disk_that_was_announced_while_nobody_judged():
    own = lineage("a")
    judged(own, connection(own, holdings(3)))
    links = [connection(own, holdings(2, run="next")) for _ in ("in", "out")]
    assert {judged(own, link) for link in links * 2} == {Refusal.ROLLED_BACK}
    for link in links:
        link.hello = greeting(history=named("a"), holds=holdings(3, run="third"), disk="new").hello
    assert {judged(own, link) for link in links} == {""}


def test_a_server_finds_out_from_its_peers_that_it_was_rolled_back():
    own = lineage("a")
    for run in (own.run, "former"):
        known = greeting(history=named("a"), remembers=Remembered(OWN, run, (2, 3)))
        assert judged(own, known) == ""
        more = greeting(history=named("a"), remembers=Remembered(OWN, run, (2, 4)))
        with pytest.raises(ForeignDatabase, match="older copy"):
            own.greeted(more)


def test_a_log_truncated_in_a_term_that_is_not_durable_yet_is_not_an_older_copy():
    truncated = core(b"a", term=3)
    truncated.writes.durable_term = Term(2)
    own = Lineage(SimpleNamespace(core=truncated, store=Content("a")), secrets.token_hex)
    longer = greeting(history=named("a"), remembers=Remembered(OWN, own.run, (2, 4)))
    assert judged(own, longer) == ""


def test_what_may_be_cut_off_is_not_promised():
    own = lineage("a")
    assert own.holdings().promised == (2, 3)
    own._replica.core.commit = 2
    assert own.holdings().promised == (2, 2)


def test_a_history_grows_with_each_forced_bootstrap():
    content = Content("a")
    assert not zone_history.was_rebuilt(named("a"))
    assert zone_history.was_rebuilt(named("a", "b"))
    assert zone_history.is_older(named("a"), than=named("a", "b"))
    assert not zone_history.is_older(named("a"), than=named("a"))
    assert not zone_history.is_older(named("a", "b"), than=named("a", "c"))
    content.beginnings = [(5,)]
    statements = [zone_history.rebuilt(content, 1, SYSTEM.token) for _ in range(2)]
    assert statements[0].parameters[0] == 6
    assert statements[0] != statements[1]
