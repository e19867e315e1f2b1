"""The follower's side of Raft: appending entries, replying, and requesting read indexes.

With each round, a follower promises not to vote for another server during the leader's lease. A
*read index* is a commit index that the follower must apply before it serves a read.
"""

from oned.raft.messages import AppendReply, AppendRequest, ReadIndexRequest, SnapshotOffer
from oned.raft.state import State
from oned.raft.timing import NOT_YET
from oned.raft.types import NO_SERVER, Disk, Entry, Index, Role, ServerId, Term


def hear_leader(
    state: State, now: float, leader: ServerId, lease: float = 0.0, round_: int = 0
) -> None:
    """Record a message from this term's ``leader``: follow it, and restart the election timer.

    Also promise not to vote for others for ``lease`` seconds. The leader counts its lease from the
    start of a round, so only the first message of each round extends the promise. A ``lease`` of 0
    always renews it, for an election timeout. An open read index request is sent again if the
    leader is new.
    """
    assert state.leadership is None, f"two leaders in term {state.term}: {leader} too"
    another = state.leader_id != leader
    state.role = Role.FOLLOWER
    state.leader_id = leader
    state.last_contact = now
    if another or not lease or round_ > state.promised_round:
        state.promised_until = now + (lease or state.options.election_timeout)
        state.promised_round = round_
    state.hurried_until = NOT_YET
    state.wait_for_leader(now)
    if another:
        state.reads.heartbeat = 0
        ask(state, state.reads.outstanding)


def reply(
    state: State,
    request: AppendRequest | SnapshotOffer,
    *,
    success: bool,
    index: Index,
    hint_term: Term = Term(0),
) -> None:
    """Queue the reply to ``request``, which is sent once this server's pending writes are durable.

    With ``success``, ``index`` is the last entry known to match the leader's log. Otherwise
    ``index`` and ``hint_term`` identify the last entry that may match.

    The first reply of each round also requests a read index. If the disk is slow, that round is
    also confirmed by a separate reply that does not wait.
    """
    heard = request if isinstance(request, AppendRequest) else None
    if request.term != state.term:
        heard = None  # its sender may lead again, and must not apply an old round to this term
    asks = 0
    if heard is not None and heard.round > state.reads.heartbeat:
        state.reads.heartbeat = heard.round
        asks = state.reads.put(state.last_contact)
        if state.disk is not Disk.QUICK:
            confirm_round(state, heard)
    state.writes.messages.append(
        AppendReply(
            term=state.term,
            sender=state.server_id,
            to=request.sender,
            success=success,
            index=index,
            round=heard.round if heard else 0,
            hint_term=hint_term,
            rejected=heard.prev_index if heard else Index(0),
            asks=asks,
        )
    )


def confirm_round(state: State, request: AppendRequest) -> None:
    """Queue a reply to a heartbeat that does not wait for the disk, so that the leader keeps its
    quorum.

    Do nothing if the current term is not durable yet. The reply says nothing about the log, and the
    promise behind a lease is never stored anyway.
    """
    if state.writes.durable_term == state.term:
        state.outbox.append(
            AppendReply(
                state.term,
                state.server_id,
                request.sender,
                success=False,
                index=Index(0),
                round=request.round,
                stuck=state.disk is Disk.STUCK,
            )
        )


def on_append_request(state: State, request: AppendRequest) -> None:
    """Append the leader's entries if the logs match at ``prev_index`` (paper, 5.3), and reply.

    Also advance the commit index, and handle a read index that the request carries.
    """
    if request.answers:
        on_answer(state, state.last_contact, request.answers, request.commit)
    if request.prev_index < state.log.base_index and request.prev_index < state.commit:
        # Committed entries are equal on all servers.
        reply(state, request, success=True, index=state.commit if request.prev_index else Index(0))
        return
    if state.log.term_at(request.prev_index) != request.prev_term:
        index, term = state.log.hint(request.prev_index, request.prev_term)
        reply(state, request, success=False, index=index, hint_term=term)
        return
    entries = request.entries
    for position, entry in enumerate(entries):
        if state.log.term_at(entry.index) != entry.term:
            replace_tail(state, entries[position:])
            break
    last = Index(request.prev_index + len(entries))
    state.commit_to(min(request.commit, last))
    reply(state, request, success=True, index=last)


def replace_tail(state: State, entries: tuple[Entry, ...]) -> None:
    """Append the leader's entries, after removing the local ones that conflict with them."""
    first = entries[0].index
    if first <= state.log.last_index:
        assert first > state.commit, f"entry {first} is committed, {state.commit}"
        state.log.truncate(first)
        state.writes.cut(first)
    state.log.append(entries)


def gathers_commits(state: State) -> bool:
    """Return True if this follower should postpone applying committed entries, to acknowledge
    faster.

    That is so while its log still has uncommitted entries, fewer than ``apply_batch`` committed
    ones wait, and no read index waits to be applied. Heartbeats bring read indexes too, which
    bounds the delay.
    """
    return (
        state.role is Role.FOLLOWER
        and state.commit < state.log.last_index
        and state.commit - state.applied < state.options.apply_batch
        and not state.reads.waits_for_entries
    )


def ask_for_readers(state: State, now: float) -> None:
    """Request a read index if reads are waiting, and no request is outstanding.

    One request covers all reads that arrived before it.
    """
    if state.reads.must_ask:
        number = state.reads.sent(
            now,
            retry_seconds=state.options.heartbeat,
            max_wait_seconds=state.options.election_timeout,
        )
        ask(state, number)


def ask(state: State, number: int) -> None:
    """Queue the read index request with the ID ``number``, if this is a follower with a known
    leader.

    A ``number`` of 0 means that there is no request, and does nothing.
    """
    if number and state.role is Role.FOLLOWER and state.leader_id != NO_SERVER:
        state.outbox.append(ReadIndexRequest(state.term, state.server_id, state.leader_id, number))


def on_answer(state: State, now: float, number: int, index: Index) -> None:
    """Record the read index for request ``number``, and release the reads that it satisfies.

    Send the next request if further reads are waiting.
    """
    state.reads.answer(number, index)
    state.reads.applied(state.applied)
    ask_for_readers(state, now)
