"""The leader's side of Raft: heartbeats, replication, commits, followers' reads and transfers.

A round that a quorum answers proves that this server still led when the round began. Messages are
sent by adding them to ``state.outbox``.

A new leader appends an empty entry, the *no-op*, and serves reads only after applying it. For a
short time after a confirmed round, the lease, no other leader can be elected.
"""

from collections.abc import Sequence

from oned.raft import elections, quorum
from oned.raft.errors import ChangePending, UnsafeChange
from oned.raft.leader_state import Ending, Leadership, Question
from oned.raft.messages import AppendReply, ReadIndexReply, ReadIndexRequest, TimeoutNow
from oned.raft.state import State
from oned.raft.timing import NEVER
from oned.raft.types import Entry, Proposal, Role


def begin(state: State, now: float) -> None:
    """Become the leader after an election: append the term's no-op, and start replicating.

    Reads that still wait for a read index from the former leader fail.
    """
    state.role = Role.LEADER
    state.leader_id = state.server_id
    state.reads.give_up()  # waiting follower reads must be repeated as leader reads
    state.leadership = Leadership(
        server_id=state.server_id,
        term=state.term,
        log=state.log,
        writes=state.writes,
        now=now,
        options=state.options,
    )
    # This no-op commits the entries of earlier terms, which counting must never do (paper, 5.4.2).
    state.log.append([Entry(state.leadership.term_start, state.term)])
    heartbeat(state, state.leadership, now)
    replicate(state)


def tick(state: State, leadership: Leadership, now: float) -> None:
    """Step down without a quorum. Otherwise expire a transfer, and send any due heartbeats."""
    silence = now - leadership.quorum_contact(now, state.voters)
    if state.voters != {state.server_id} and silence > state.options.election_timeout:
        # Check-quorum: the others may have elected another leader.
        elections.become_follower(state, now, state.term, Ending.NO_QUORUM)
        return
    if leadership.transfer is not None and now >= leadership.transfer.deadline + state.disk_delay:
        leadership.give_up_transfer()
    if now >= leadership.next_heartbeat:
        heartbeat(state, leadership, now)
    elif now >= leadership.tell_commit_at:
        tell_commit(state, leadership)


def heartbeat(state: State, leadership: Leadership, now: float) -> None:
    """Start a round: send every member a request, whose reply confirms this leadership."""
    leadership.new_round(now)
    if state.serving and leadership.holds_lease(now):
        leadership.answer_questions()
    for peer in leadership.progress:
        requests = list(leadership.requests(peer, state.commit))
        state.outbox.extend(requests or [leadership.heartbeat_to(peer, state.commit)])
    leadership.acknowledge_round(state.voters)


def round_from_now(state: State, leadership: Leadership, now: float) -> int:
    """Start or schedule a round whose replies prove leadership as of now, and return its number.

    While a round is in progress, all new reads share the next one.
    """
    if leadership.quorum_round == leadership.round:
        heartbeat(state, leadership, now)
        return leadership.round
    leadership.round_wanted = leadership.round + 1
    return leadership.round_wanted


def on_read_index_request(state: State, now: float, request: ReadIndexRequest) -> None:
    """Queue a follower's read index request, and answer it once leadership is confirmed.

    Under the lease, that needs no further round (dissertation, 6.4).
    """
    leadership = state.leadership
    if leadership is None or request.sender not in leadership.progress:
        return
    waiting = leadership.questions.get(request.sender)
    if waiting is None or waiting.number != request.number:
        leased = leadership.holds_lease(now)
        # Everything that earlier leaders acknowledged precedes this term's no-op.
        index = max(state.commit, leadership.term_start)
        round_ = 0 if leased else round_from_now(state, leadership, now)
        leadership.questions[request.sender] = Question(request.number, round_, index)
    answer_questions(state, leadership)


def answer_questions(state: State, leadership: Leadership) -> None:
    """Reply to the read index requests whose round is confirmed, once the no-op is applied."""
    if not leadership.questions or not state.serving:
        return
    for peer, question in list(leadership.questions.items()):
        if leadership.quorum_round >= question.round:
            del leadership.questions[peer]
            state.outbox.append(
                ReadIndexReply(state.term, state.server_id, peer, question.number, question.index)
            )
            if leadership.tell_commit_at != NEVER and peer in leadership.untold(state.commit):
                # Its readers wait for this commit index, so it is sent without the usual delay.
                state.outbox.append(leadership.heartbeat_to(peer, state.commit))


def continue_reads(state: State, leadership: Leadership, now: float) -> None:
    """Advance the reads that wait for proof of leadership.

    If they need a new round, and a quorum has answered the current one, start the new round. Then
    reply to the followers' read index requests whose round is confirmed.
    """
    if leadership.round_wanted > leadership.round == leadership.quorum_round:
        heartbeat(state, leadership, now)
    answer_questions(state, leadership)


def replicate(state: State) -> None:
    """Send every server the entries that flow control allows."""
    assert state.leadership is not None
    for peer in state.leadership.progress:
        state.outbox.extend(state.leadership.requests(peer, state.commit))
    if not state.leadership.untold(state.commit):
        state.leadership.tell_commit_at = NEVER


def on_append_reply(state: State, now: float, reply: AppendReply) -> None:
    """Handle a reply: send more entries, commit, and continue any transfer and waiting reads."""
    leadership = state.leadership
    if leadership is None:
        return
    if leadership.note_reply(reply, now):
        state.outbox.extend(leadership.requests(reply.sender, state.commit))
    if reply.round > leadership.quorum_round:
        leadership.acknowledge_round(state.voters)
    if reply.index > state.commit:
        advance_commit(state, leadership, now)
    if leadership is state.leadership:
        continue_transfer(state, leadership)
        continue_reads(state, leadership, now)


def advance_commit(state: State, leadership: Leadership, now: float) -> None:
    """Commit the highest entry on a quorum, if it is from this term (paper, 5.4.2).

    Then tell the followers, possibly after a delay, or step down if this server is no longer a
    voter.
    """
    index = leadership.committed(state.voters)
    if index <= state.commit or state.log.term_at(index) != state.term:
        return
    state.commit_to(index)
    if state.server_id not in state.voters and not state.change_pending:
        elections.become_follower(state, now, state.term, Ending.REMOVED)
        return
    if state.options.commit_delay:
        leadership.tell_commit_at = min(leadership.tell_commit_at, now + state.options.commit_delay)
    else:
        tell_commit(state, leadership)


def tell_commit(state: State, leadership: Leadership) -> None:
    """Send a heartbeat with the commit index to each follower that has not been sent that index.

    Followers with unsent entries are skipped, because their next append request carries it.
    """
    leadership.tell_commit_at = NEVER
    state.outbox.extend(
        leadership.heartbeat_to(peer, state.commit) for peer in leadership.untold(state.commit)
    )


def continue_transfer(state: State, leadership: Leadership) -> None:
    """Send TimeoutNow to the target of a leadership transfer, if it has all log entries.

    That message makes it start an election. Do nothing without a transfer, or if it was already
    sent.
    """
    transfer = leadership.transfer
    if transfer is None or transfer.told:
        return
    progress = leadership.progress.get(transfer.to)
    if progress is not None and progress.match == state.log.last_index:
        transfer.told = True
        state.outbox.append(TimeoutNow(state.term, state.server_id, transfer.to))


def check_configurations(state: State, proposals: Sequence[Proposal]) -> None:
    """Raise ``ChangePending`` or ``UnsafeChange`` if a membership change is not allowed now.

    Only one may be uncommitted, it must follow the commit of this term's no-op, and it may add or
    remove at most one voter.
    """
    changes = [configuration for _, configuration in proposals if configuration is not None]
    if not changes:
        return
    if len(changes) > 1 or state.change_pending:
        raise ChangePending
    if state.leadership is not None and state.commit < state.leadership.term_start:
        raise ChangePending
    if not quorum.differ_by_one(state.configuration.voters, changes[0].voters):
        raise UnsafeChange
