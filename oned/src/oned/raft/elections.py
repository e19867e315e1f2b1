"""Raft's elections: terms, campaigns and votes (paper, 5.2 and 5.4.1).

A follower promises its leader not to vote for another server for a while. The leader's lease,
during which it serves reads by itself, rests on these promises.
"""

from oned.raft import quorum
from oned.raft.leader_state import Ending
from oned.raft.messages import VoteReply, VoteRequest
from oned.raft.state import State
from oned.raft.timing import NOT_YET
from oned.raft.types import NO_SERVER, Role, ServerId, Term

FIRST_TURN = 1 / 30
"""Heartbeat intervals from the end of a gone leader's lease to the first campaign.

The other voters heard the last round at nearly the same time, and are free by then.
"""

NEXT_TURN = 1 / 3
"""Heartbeat intervals until the next voter campaigns, if the one before has not asked it."""


def become_follower(state: State, now: float, term: Term, why: Ending) -> None:
    """Become a follower without a known leader, and restart the election timer.

    A higher ``term`` is adopted, which clears the vote and unsent replies. If this server was the
    leader, ``why`` is the reason for stepping down.
    """
    if term > state.term:
        state.term = term
        state.voted_for = NO_SERVER
        state.writes.messages = []  # drop the replies of the previous term
    if (leadership := state.leadership) is not None:
        is_asked = why is Ending.HIGHER_TERM and leadership.transfer and leadership.transfer.told
        leadership.ending = Ending.TRANSFERRED if is_asked else why
    if state.leadership is not None and state.serving:
        state.reads.fresh_at = max(state.reads.fresh_at, state.leadership.lease_start)
    state.role = Role.FOLLOWER
    state.leader_id = NO_SERVER
    state.leadership = None
    state.wait_for_leader(now)


def campaign(state: State, now: float, *, pre: bool, transfer: bool = False) -> bool:
    """Become a candidate, and queue vote requests to the other voters.

    With ``pre``, this is a pre-vote (dissertation, 9.6). Otherwise the server increments its term
    and votes for itself. ``transfer`` tells the voters that the leader asked for this election.

    Returns:
        True if this is the only voter. It has then won the real election, even with ``pre``.
    """
    state.pre_campaign = pre
    state.by_transfer = transfer
    state.granted = {state.server_id}
    state.leader_id = NO_SERVER
    state.leadership = None
    state.role = Role.CANDIDATE
    if not pre:
        state.term, state.voted_for = Term(state.term + 1), state.server_id
    state.wait_for_leader(now, patiently=not pre)
    if state.voters == {state.server_id}:
        return not pre or campaign(state, now, pre=False)
    for peer in sorted(state.voters - {state.server_id}):
        ask_for_vote(state, peer)
    return False


def ask_for_vote(state: State, peer: ServerId) -> None:
    """Queue a vote request to ``peer``, which is sent once this server's own vote is durable.

    Do nothing unless this server is a candidate, and ``peer`` is a voter that has not granted its
    vote yet. Safe to repeat.
    """
    if state.role is not Role.CANDIDATE or peer not in state.voters - state.granted:
        return
    # The candidate's own vote must be durable first, so the request is sent after the write.
    state.writes.messages.append(
        VoteRequest(
            term=Term(state.term + 1) if state.pre_campaign else state.term,
            sender=state.server_id,
            to=peer,
            last_index=state.log.last_index,
            last_term=state.log.last_term,
            pre=state.pre_campaign,
            transfer=state.by_transfer,
        )
    )


def on_leader_gone(state: State, now: float) -> None:
    """Bring the election deadline forward, because the leader's process seems to have ended.

    The leader may still be alive, if something else closes and refuses its connections. So the
    campaign still waits for its lease to expire, and a new message from it restores the normal
    timer. All voters notice the end simultaneously, so they take turns by ID to avoid a split vote.

    Nothing changes if this server may not campaign, or has already done this since the leader's
    last message.
    """
    if not state.may_campaign or state.hurried_until != NOT_YET:
        return
    expired = max(now, state.promised_until)
    state.hurried_until = expired + state.options.election_timeout
    before = sum(voter < state.server_id for voter in state.voters - {state.leader_id})
    if state.campaigns_last:
        before += len(state.voters)
    deadline = expired + state.options.heartbeat * (FIRST_TURN + NEXT_TURN * before)
    state.election_deadline = min(state.election_deadline, deadline)


def on_vote_request(state: State, now: float, request: VoteRequest) -> None:
    """Grant or refuse a vote or pre-vote, and queue the reply until the vote is durable.

    A real request with a higher term makes this server a follower. But while it leads or has
    promised a leader, it ignores higher terms, unless they come from a leadership transfer.
    """
    if state.is_bound(now) and not request.transfer and request.term > state.term:
        return  # a server with a live leader ignores candidates
    if not request.pre and request.term > state.term:
        become_follower(state, now, request.term, Ending.HIGHER_TERM)
    current = request.term > state.term if request.pre else request.term == state.term
    # A promise to a leader holds even after a higher term is seen.
    may_vote = state.voted_for == NO_SERVER and (request.transfer or not state.is_bound(now))
    free = request.pre or may_vote or state.voted_for == request.sender
    granted = (
        current
        and free
        and state.initialised
        and not state.log.is_newer_than(request.last_index, request.last_term)
    )
    if granted and not request.pre:
        state.voted_for = request.sender
        state.wait_for_leader(now, patiently=True)
    elif request.pre and current and not granted and now < state.hurried_until:
        # The candidate's log is too short, so this server need not wait for its turn.
        state.election_deadline = min(state.election_deadline, max(now, state.promised_until))
    state.writes.messages.append(
        VoteReply(
            term=request.term if granted else state.term,
            sender=state.server_id,
            to=request.sender,
            granted=granted,
            pre=request.pre,
        )
    )


def on_vote_reply(state: State, now: float, reply: VoteReply) -> bool:
    """Count a vote, and return whether the election is won.

    A majority of pre-votes starts the real election.
    """
    if state.role is not Role.CANDIDATE or reply.pre != state.pre_campaign:
        return False
    if not reply.granted:
        if now < state.hurried_until and not reply.pre:
            # A split vote: retry after a short random delay.
            again = now + state.options.heartbeat * state.random()
            state.election_deadline = min(state.election_deadline, again)
        return False
    if reply.term != state.term + (1 if reply.pre else 0):
        return False
    state.granted.add(reply.sender)
    if not quorum.is_quorum(state.granted, state.voters):
        return False
    return not reply.pre or campaign(state, now, pre=False)
