"""The exhaustive search: it ends, its reductions lose nothing, and it finds what is wrong."""

import re
from collections.abc import Callable, Sequence
from copy import copy
from dataclasses import replace
from functools import cache
from itertools import permutations
from pathlib import Path
from random import Random
from typing import Any

import pytest

from oned.raft import elections, following, machine, replication
from oned.raft.leader_state import Leadership
from oned.raft.log import Log
from oned.raft.machine import Raft
from oned.raft.messages import AppendReply, AppendRequest, Message, VoteReply, VoteRequest
from oned.raft.state import State
from oned.raft.types import NO_SERVER, Disk, HardState, Index, ServerId, Term
from oned.raft.writes import Writes
from proof.exhaust import trace
from proof.exhaust.__main__ import main
from proof.exhaust.bounds import Bounds, Cost
from proof.exhaust.configurations import DEFAULT
from proof.exhaust.events import arrivals, happenings
from proof.exhaust.freezing import freeze, thaw
from proof.exhaust.mailbox import Naming
from proof.exhaust.search import Found, Search
from proof.exhaust.server import AT_ELECTION, AT_HEARTBEAT, AT_ONCE, AT_TIMEOUT, THAWED, Server
from proof.exhaust.space import Space
from proof.exhaust.steps import Step
from proof.exhaust.table import rows_of, write_table

pytestmark = [pytest.mark.spread, pytest.mark.timeout(120)]


def searched(bounds: Bounds, **options: Any) -> tuple[Search, Found]:
    search = Search(bounds, **options)
    return search, search.run()


def told(bounds: Bounds) -> str:
    """The trace of the violation that a search must find."""
    search, found = searched(bounds)
    assert found.wrong is not None, found.line()
    assert not found.complete
    assert found.violations == 1
    return "\n".join(trace.lines(search.space, found))


# --- the shipped core ---------------------------------------------------------------------


SMALL = [
    Bounds("entry", elections=1, entries=1, crashes=0, messages=2),
    Bounds("crash", elections=1, entries=0, crashes=1, messages=2),
    Bounds("elections", elections=2, entries=0, crashes=0, messages=1),
]


@pytest.mark.parametrize("bounds", SMALL, ids=lambda b: b.name)
def test_a_small_zone_is_searched_to_its_end(bounds: Bounds) -> None:
    _, found = searched(bounds)
    assert found.wrong is None
    assert found.complete
    assert found.states > 1000
    assert found.ran * 2 < found.transitions


def test_a_search_reaches_a_second_leader_with_all_entries_committed() -> None:
    search, _ = searched(Bounds(elections=2, entries=1, crashes=0, messages=1))
    locals_ = search.space.servers.locals
    assert any(value.leader_state and value.core.term == 2 for value in locals_)
    assert max(len(history) for history in search.space.histories) == 3


# --- the reductions lose nothing ------------------------------------------------------------


def seen_values(search: Search) -> set[tuple[str, ...]]:
    """What servers were seen to be, together with the history, under every naming of the ids."""
    space = search.space
    mailbox, servers = space.mailbox, space.servers

    @cache
    def spelled(number: int) -> str:
        value = servers._essence(servers.locals[number])
        lists = (value.core.messages, value.core.after_write, value.write_messages)
        texts = tuple(sorted(repr(mailbox.messages[m]) for m in numbers) for numbers in lists)
        core = value.core._replace(messages=(), after_write=())
        return repr((value._replace(core=core, write_messages=()), texts))

    found = set()
    # The network is not compared: what is dead in it is what differs.
    for numbers, history in {(state[0], state[3]) for state in search.seen}:
        for naming in permutations(range(len(numbers))):
            renamed = sorted(spelled(servers.renamed(number, naming)) for number in numbers)
            committed = space.histories[space._renamed_history(history, naming)]
            found.add((*renamed, repr(committed)))
    return found


@pytest.mark.parametrize(
    "bounds",
    [
        Bounds(elections=1, entries=0, crashes=0, messages=2),
        Bounds(elections=1, entries=0, crashes=1, messages=1),
        Bounds(elections=1, entries=0, crashes=0, messages=1, slow_disks=True),
    ],
    ids=lambda b: b.told(),
)
def test_no_zone_is_lost_by_symmetry_or_by_dropping_dead_messages(bounds: Bounds) -> None:
    reduced, _ = searched(bounds)
    whole, found = searched(bounds, reduce=False)
    assert found.complete
    assert found.states > 1.5 * len(reduced.seen)
    assert seen_values(reduced) == seen_values(whole)


def test_a_server_does_the_same_under_another_id() -> None:
    search, _ = searched(Bounds(elections=1, entries=0, crashes=1, messages=2))
    servers, mailbox = search.space.servers, search.space.mailbox
    pairs = list(servers._arrivals)
    assert len(pairs) > 50
    for naming in permutations(range(3)):

        def renamed(steps: Sequence[Step], naming: Naming = naming) -> set[tuple[Any, ...]]:
            return {
                (
                    step.cost,
                    servers.renamed(step.after, naming),
                    tuple(sorted(mailbox.renamed(message, naming) for message in step.sent)),
                    step.entry,
                )
                for step in steps
            }

        same = (0, 1, 2)
        for number, message in pairs:
            there = servers.arrivals(
                servers.renamed(number, naming), mailbox.renamed(message, naming)
            )
            assert renamed(servers.arrivals(number, message)) == renamed(there, same)
        for number in list(servers._happenings):
            there = servers.happenings(servers.renamed(number, naming))
            assert renamed(servers.happenings(number)) == renamed(there, same)


def rest(server: Server) -> None:
    """Put the moments in a running core where a thawed one has them; nothing else changes."""
    core: Any = server.core
    core.last_contact, core.promised_until = THAWED, AT_TIMEOUT
    core.election_deadline = AT_ELECTION
    if core.leadership is not None:
        core.leadership.started, core.leadership.next_heartbeat = THAWED, AT_HEARTBEAT
        for progress in core.leadership.progress.values():
            progress.last_reply = THAWED
        if core.leadership.transfer is not None:
            core.leadership.transfer.deadline = AT_TIMEOUT


@pytest.mark.parametrize("seed", range(8))
def test_cores_that_run_on_do_what_the_frozen_ones_did(seed: int) -> None:
    """What a value leaves out has no influence: else a core that still has it would differ."""
    bounds = Bounds(
        elections=12, entries=3, crashes=2, messages=3, heartbeats=9, transfers=1, breaks=2,
        changes=1, purges=2, slow_disks=seed % 2 == 1,
    )  # fmt: skip
    space, chance = Space(bounds), Random(seed)
    state = space.start()
    live = [thaw(space.mailbox, space.servers.locals[number]) for number in state[0]]
    walked = 0
    while walked < 200 and (moves := space.moves(state)):
        # A message that arrives is preferred, or little more than elections would happen.
        arriving = [move for move in moves if move[3] is not None]
        state, position, step, message = chance.choice(
            arriving if arriving and chance.random() < 0.7 else moves
        )
        server = live[position]
        local = space.servers.locals[space.servers.number(freeze(server))]
        if message is None:
            events = happenings(local, bounds)
        else:
            events = arrivals(space.mailbox, message, bounds)
        event = next(event for event in events if event.label == step.label)
        server.sent = []
        event.act(server)
        server.flush()
        rest(server)
        assert tuple(sorted(server.sent)) == step.sent
        now = freeze(server)
        if not state[2][Cost.CRASHES]:
            now = now._replace(images=())
            server.images = ()
        assert now == space.servers.locals[state[0][position]]
        walked += 1
    assert walked > 30


def test_a_core_that_the_search_does_not_know_is_not_searched(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    original = Raft.__init__

    def init(self: Any, **options: Any) -> None:
        original(self, **options)
        self.something_new = 1

    monkeypatch.setattr(Raft, "__init__", init)
    with pytest.raises(AssertionError, match="does not know Raft as it is"):
        Search(SMALL[0]).run()


# --- what is printed ------------------------------------------------------------------------


def test_a_run_ends_with_one_line_that_says_all(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    bounds = ["--elections", "1", "--entries", "0", "--crashes", "1", "--messages", "2"]
    monkeypatch.setattr("sys.argv", ["exhaust", *bounds])
    assert main() == 0
    assert re.fullmatch(
        r"exhaust: zone: 3 servers, 1 election, 1 crash, <= 2 messages in flight: [\d,]+ distinct"
        r" states, [\d,]+ transitions, depth \d+, 0 violations, complete in \d+ s",
        capsys.readouterr().out.splitlines()[-1],
    )


def test_a_run_that_was_cut_says_so_and_a_violation_is_a_failure(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.argv", ["exhaust", "--max-states", "5000", "--messages", "2"])
    assert main() == 0
    assert "CUT at --max-states" in capsys.readouterr().out.splitlines()[-1]
    counts_itself_unwritten(monkeypatch)
    assert main() == 1
    printed = capsys.readouterr().out
    assert "violation: durability" in printed
    assert "1 violations, stopped at the violation" in printed.splitlines()[-1]


def test_rows_of_the_table_are_kept_until_their_search_runs_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("proof.exhaust.table.RESULTS", saved := tmp_path / "exhaust.md")
    names = ["a", "b"]
    write_table("old", [Found(Bounds(it), 1000, 2, complete=True) for it in names], names)
    write_table("new", [Found(Bounds("b"), 1000, 2, wrong="durability")], names)
    text = saved.read_text(encoding="utf-8")
    assert [(it[2], *it[8:10]) for it in rows_of(text).values()] == [
        ("old", "complete", "0"),
        ("new", "stopped at the violation", "1"),
    ]
    assert text.splitlines()[-1].startswith("| together |  |  |  | 2,000 | 4 |")
    assert len({line.count("|") for line in text.splitlines()}) == 1


# --- teeth --------------------------------------------------------------------------------

Patch = Callable[[pytest.MonkeyPatch], None]


def commits_by_counting(patch: pytest.MonkeyPatch) -> None:
    """Figure 8: an entry of a former term is committed as soon as a majority has it."""

    def advance(state: State, leadership: Leadership, now: float) -> None:
        index = leadership.committed(state.voters)
        if index > state.commit:
            state.commit_to(index)

    patch.setattr(replication, "advance_commit", advance)


def says_votes_at_once(patch: pytest.MonkeyPatch) -> None:
    """Votes leave before they are on disk."""
    original = Raft.take_messages

    def take(self: Raft) -> list[Message]:
        waiting = self.writes.messages
        said = [m for m in waiting if isinstance(m, VoteReply)]
        self.writes.messages = [m for m in waiting if not isinstance(m, VoteReply)]
        return [*said, *original(self)]

    patch.setattr(Raft, "take_messages", take)


def says_votes_at_once_unnoticed(patch: pytest.MonkeyPatch) -> None:
    """The same, without the check of every message: then two leaders must be found."""
    says_votes_at_once(patch)
    patch.setattr(Server, "_check_claim", lambda _self, _message: None)


def votes_twice(patch: pytest.MonkeyPatch) -> None:
    """A vote is forgotten as soon as somebody else asks."""
    original = elections.on_vote_request

    def on_vote_request(state: State, now: float, request: VoteRequest) -> None:
        if not request.pre and request.term == state.term and state.role.name == "FOLLOWER":
            state.voted_for = NO_SERVER
        original(state, now, request)

    patch.setattr(elections, "on_vote_request", on_vote_request)


def votes_for_anybody(patch: pytest.MonkeyPatch) -> None:
    """A vote is given whatever the candidate's log."""
    patch.setattr(Log, "is_newer_than", lambda _self, _index, _term: False)


def truncates_what_agrees(patch: pytest.MonkeyPatch) -> None:
    """Whatever comes, the tail goes: an old request takes newer entries away."""
    original = following.on_append_request

    def on_append_request(state: State, request: AppendRequest) -> None:
        if state.log.term_at(request.prev_index) == request.prev_term:
            first = Index(request.prev_index + len(request.entries) + 1)
            if state.log.base_index < first <= state.log.last_index:
                state.log.truncate(first)
                state.writes.cut(first)
        original(state, request)

    patch.setattr(following, "on_append_request", on_append_request)


def takes_an_old_refusal_for_a_new_one(patch: pytest.MonkeyPatch) -> None:
    """A request of an older term is refused by its index."""
    original = following.reply

    def reply(state: State, request: Any, **answer: Any) -> None:
        original(state, request, **answer)
        if request.term != state.term and isinstance(request, AppendRequest):
            last = state.writes.messages[-1]
            assert isinstance(last, AppendReply)
            state.writes.messages[-1] = replace(last, rejected=request.prev_index)

    patch.setattr(following, "reply", reply)


def drops_what_follows_a_snapshot(patch: pytest.MonkeyPatch) -> None:
    """A snapshot that ends at the log's base is treated as conflicting."""

    def install(self: Any, index: Index, term: Term, configuration: Any, tables: Any) -> None:
        self.disk = self.disk._replace(
            base=(index, term), base_configuration=configuration, log=(), applied=index,
            tables=tables, initialised=True,
        )  # fmt: skip
        self.images = ()
        self.core.installed(AT_ONCE, index, term, configuration)

    patch.setattr(Server, "install", install)


def counts_itself_unwritten(patch: pytest.MonkeyPatch) -> None:
    """A leader counts its own entries before they are on its disk."""
    original = Leadership.committed

    def committed(self: Leadership, voters: frozenset[ServerId]) -> Index:
        hasty = copy(self)
        hasty.writes = Writes(HardState(self.term), self.log.last_index)
        return original(hasty, voters)

    patch.setattr(Leadership, "committed", committed)


ZONE = Bounds(elections=2, entries=0, crashes=0, messages=2)
TEETH: Sequence[tuple[Patch, Bounds, str]] = [
    (
        commits_by_counting,
        Bounds(elections=2, entries=0, crashes=0, messages=2, start="diverged"),
        "leader completeness|committed twice|durability",
    ),
    (says_votes_at_once, ZONE, "a vote is said and not durable"),
    (
        says_votes_at_once_unnoticed,
        Bounds(elections=2, entries=0, crashes=1, messages=3),
        "election safety",
    ),
    (votes_twice, ZONE, "two votes in term"),
    (votes_for_anybody, ZONE, "leader completeness"),
    (
        truncates_what_agrees,
        Bounds(elections=1, entries=1, crashes=0, messages=2),
        "committed entry|durability|match",
    ),
    (
        takes_an_old_refusal_for_a_new_one,
        Bounds(elections=2, entries=0, crashes=0, messages=2),
        "a snapshot is wanted",
    ),
    (
        drops_what_follows_a_snapshot,
        Bounds(elections=1, entries=0, crashes=0, changes=2, messages=2, start="joining"),
        "match",
    ),
    (
        counts_itself_unwritten,
        Bounds(elections=1, entries=0, crashes=0, messages=2),
        "durability",
    ),
]


@pytest.mark.parametrize(
    ("broken", "bounds", "promise"), TEETH, ids=lambda v: getattr(v, "__name__", "")
)
def test_a_broken_core_is_found_out(
    monkeypatch: pytest.MonkeyPatch, broken: Patch, bounds: Bounds, promise: str
) -> None:
    broken(monkeypatch)
    text = told(bounds)
    print(text)
    assert any(part in text.splitlines()[0] for part in promise.split("|"))
    assert "has heard no leader until its election timer" in text


def confirms_entries_with_a_round(patch: pytest.MonkeyPatch) -> None:
    """The reply that does not wait for a slow disk also acknowledges the log."""

    def confirm_round(state: State, request: AppendRequest) -> None:
        reply = AppendReply(
            state.term, state.server_id, request.sender, True, state.log.last_index, request.round
        )
        state.outbox.append(reply)

    patch.setattr(following, "confirm_round", confirm_round)


def sends_what_it_should_drop(patch: pytest.MonkeyPatch) -> None:
    """A stuck server makes room by sending the replies that wait for its disk."""
    original = Raft.receive

    def receive(self: Raft, now: float, message: Message) -> None:
        if self.disk is Disk.STUCK:
            oldest = self.writes.messages[: -machine.WAITING_MESSAGES]
            self.outbox = [*self.outbox, *oldest]
        original(self, now, message)

    patch.setattr(Raft, "receive", receive)


def counts_a_stuck_server(patch: pytest.MonkeyPatch) -> None:
    """A leader that hears of a stuck disk counts on that server's copy."""
    original = Leadership.note_reply

    def note_reply(self: Leadership, reply: AppendReply, now: float) -> bool:
        if reply.stuck:
            reply = replace(reply, success=True, index=self.log.last_index)
        return original(self, reply, now)

    patch.setattr(Leadership, "note_reply", note_reply)


@pytest.mark.parametrize(
    ("broken", "promise", "disk"),
    [
        (confirms_entries_with_a_round, "acknowledged and not durable", "slow"),
        (sends_what_it_should_drop, "not durable", "stuck"),
        (counts_a_stuck_server, "match", "stuck"),
    ],
    ids=lambda v: getattr(v, "__name__", ""),
)
def test_the_search_of_slow_disks_finds_what_a_search_without_them_misses(
    monkeypatch: pytest.MonkeyPatch, broken: Patch, promise: str, disk: str
) -> None:
    broken(monkeypatch)
    text = told(next(bounds for bounds in DEFAULT if bounds.name == "slow-disks"))
    assert promise in text.splitlines()[0]
    assert f"the disk {disk}" in text
    _, found = searched(Bounds(elections=1, entries=0, crashes=0, duplicates=1, messages=2))
    assert found.complete
