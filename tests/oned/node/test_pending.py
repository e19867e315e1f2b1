"""What callers are told about changes and reads that a lost leadership left behind."""

import asyncio
from types import SimpleNamespace

import pytest

from oned.base.errors import Busy, NotLeader, OutcomeUnknown, Rejected
from oned.node import pending_proposals, pending_reads
from oned.node.pending_proposals import PendingProposals
from oned.node.pending_reads import PendingReads
from oned.raft.reads import Reads
from oned.raft.types import Index, Term

TERM = Term(3)
UNKNOWN = OutcomeUnknown("leadership was lost")


@pytest.fixture
async def proposals():
    return PendingProposals(lambda: 0.0)


@pytest.fixture
async def reads():
    return PendingReads()


def append(proposals: PendingProposals, first: int, term: Term = TERM) -> None:
    """Put what queued up into a log that ends before ``first``."""
    core = SimpleNamespace(term=term, propose=lambda _entries: Index(first))
    proposals.append_to(core)


def propose(proposals: PendingProposals, count: int = 1, first: int = 10):
    """Changes that stand in the log from ``first`` on."""
    futures = [proposals.add(b"", None, TERM) for _ in range(count)]
    append(proposals, first)
    return futures


def applied(
    proposals: PendingProposals, first: int, last: int, term: int | None, rejected=None
) -> None:
    proposals.applied(
        Index(first),
        Index(last),
        rejected or {},
        lambda _seconds: None,
        lambda _index: None if term is None else Term(term),
    )


async def test_change_whose_entry_is_applied_after_all_is_a_success(proposals):
    first, second = propose(proposals, 2)
    proposals.fail(UNKNOWN)
    assert not first.done()
    applied(proposals, 9, 10, TERM)
    assert first.result() is None
    assert not second.done()
    applied(proposals, 11, 11, TERM, {Index(11): Rejected("duplicate key")})
    with pytest.raises(Rejected):
        await second


async def test_change_whose_place_another_entry_took_was_certainly_not_made(proposals):
    first, second = propose(proposals, 2)
    proposals.fail(UNKNOWN)
    applied(proposals, 10, 11, TERM + 1)
    for done in (first, second):
        with pytest.raises(NotLeader):
            await done


async def test_a_later_term_refutes_later_changes_but_not_those_in_a_snapshot(proposals):
    (in_snapshot,), (later,) = propose(proposals, first=10), propose(proposals, first=30)
    proposals.fail(UNKNOWN)
    applied(proposals, 20, 20, TERM + 1)
    assert isinstance(later.exception(), NotLeader)
    assert not in_snapshot.done()


async def test_change_that_a_purged_log_says_nothing_about_stays_unknown(proposals):
    (done,) = propose(proposals)
    proposals.fail(UNKNOWN)
    applied(proposals, 10, 10, None)
    with pytest.raises(OutcomeUnknown):
        await done


async def test_who_waits_too_long_is_told_that_the_outcome_is_unknown(proposals, monkeypatch):
    monkeypatch.setattr(pending_proposals, "FATE_SECONDS", 0.01)
    (done,) = propose(proposals)
    proposals.fail(UNKNOWN)
    with pytest.raises(OutcomeUnknown):
        await done
    assert not proposals._undecided


async def test_two_lost_leaderships_may_leave_two_changes_at_one_index(proposals):
    (former,) = propose(proposals)
    proposals.fail(UNKNOWN)
    latter = proposals.add(b"", None, Term(5))
    append(proposals, 10, Term(5))
    proposals.fail(UNKNOWN)
    applied(proposals, 10, 10, 5)
    assert latter.result() is None
    with pytest.raises(NotLeader):
        await former


async def test_what_was_not_in_the_log_was_not_made(proposals):
    done = proposals.add(b"", None, TERM)
    proposals.fail(UNKNOWN)
    with pytest.raises(NotLeader):
        await done


async def test_an_end_tells_everybody(proposals, reads):
    questions = Reads(lambda: 0.5)
    (in_log,) = propose(proposals)
    proposals.fail(UNKNOWN)
    (later,) = propose(proposals, first=11)
    queued = proposals.add(b"", None, TERM)
    on_leader, on_follower = reads.add(1, Index(1)), reads.add_index_read(questions.join())
    proposals.give_up(UNKNOWN)
    reads.fail()
    for done, error in (
        (in_log, OutcomeUnknown),
        (later, OutcomeUnknown),
        (queued, NotLeader),
        (on_leader, NotLeader),
        (on_follower, NotLeader),
    ):
        with pytest.raises(error):
            await done


async def test_read_on_a_follower_goes_on_or_is_given_up(reads):
    questions = Reads(lambda: 0.5)
    first = reads.add_index_read(questions.join())
    number = questions.sent(1.0, retry_seconds=0.1, max_wait_seconds=1.0)
    second = reads.add_index_read(questions.join())
    questions.answer(number, Index(4))
    reads.release_index_reads(questions)
    assert not first.done()
    questions.applied(Index(4))
    questions.give_up()
    reads.release_index_reads(questions)
    assert first.result() is None
    with pytest.raises(NotLeader):
        await second


async def test_waiting_is_bounded(proposals, reads, monkeypatch):
    monkeypatch.setattr(pending_reads, "MAX_READS", 2)
    monkeypatch.setattr(pending_proposals, "MAX_PROPOSALS", 3)
    for _ in range(2):
        reads.add_index_read(1)
    with pytest.raises(Busy):
        reads.add(1, Index(1))
    propose(proposals, 2)
    proposals.fail(UNKNOWN)
    propose(proposals)
    with pytest.raises(Busy):
        proposals.add(b"", None, TERM)
    proposals.give_up(UNKNOWN)


async def test_reads_that_share_a_ticket_time_out_together_and_make_room(virtual_time, reads):
    waiting = [reads.add_index_read(1) for _ in range(pending_reads.MAX_READS)]
    waiting.pop().cancel()
    outcomes = await asyncio.gather(*waiting, return_exceptions=True)
    assert {type(each) for each in outcomes} == {TimeoutError}
    with pytest.raises(TimeoutError):
        await reads.add_index_read(1)
