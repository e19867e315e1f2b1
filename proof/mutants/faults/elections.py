"""Who may lead: votes, terms, and who is protected from whom."""

from proof.mutants.faults import (
    ELECTIONS,
    FOLLOWING,
    GROUP_COMMIT,
    LOG,
    MACHINE,
    QUORUM,
    REPLICATION,
    SERVER_STATE,
    STATE,
    WRITES,
)
from proof.mutants.mutant import Edit, Mutant

_TRANSCRIPT = "tests/oned/raft/test_scenarios.py::test_scenario_replays_to_its_transcript"

MUTANTS = (
    Mutant(
        "several-votes-a-term",
        "A server gives one vote in a term.",
        (
            Edit(
                ELECTIONS,
                "free = request.pre or may_vote or state.voted_for == request.sender",
                "free = True",
            ),
        ),
    ),
    Mutant(
        "vote-forgotten-within-its-term",
        "A server keeps its vote to the end of the term, whatever became of the candidacy.",
        (
            Edit(
                ELECTIONS,
                "    state.pre_campaign = pre\n",
                "    state.pre_campaign = pre\n    if pre:\n        state.voted_for = NO_SERVER\n",
            ),
            Edit(
                FOLLOWING,
                "    state.leader_id = leader\n",
                "    state.leader_id = leader\n    state.voted_for = NO_SERVER\n",
            ),
        ),
        defect="N9",
    ),
    Mutant(
        "vote-not-stored",
        "A server that restarts knows whom it voted for.",
        (
            Edit(
                SERVER_STATE,
                "self._replace(term=hard_state.term, voted_for=hard_state.voted_for)",
                "self._replace(term=hard_state.term, voted_for=NO_SERVER)",
            ),
        ),
    ),
    Mutant(
        "term-not-stored",
        "A server that restarts knows which terms there have been.",
        (
            Edit(
                SERVER_STATE,
                "self._replace(term=hard_state.term, voted_for=hard_state.voted_for)",
                "self._replace(voted_for=hard_state.voted_for)",
            ),
        ),
    ),
    Mutant(
        "vote-said-before-it-is-durable",
        "A vote is on disk before anybody hears of it.",
        (
            Edit(
                GROUP_COMMIT,
                "        if not write.must_sync:\n",
                "        send = self._written.__self__.mailbox.send\n"
                "        send([m for m in write.messages if not hasattr(m, 'success')])\n"
                "        if not write.must_sync:\n",
            ),
        ),
    ),
    Mutant(
        "vote-written-but-not-synced",
        "Term and vote are synced, like entries.",
        (
            Edit(
                WRITES,
                "return self.hard_state is not None or bool(self.entries)",
                "return bool(self.entries)",
            ),
        ),
    ),
    Mutant(
        "term-said-before-it-is-durable",
        "A leader sends nothing in a term that it could forget, and win again with other entries.",
        (
            Edit(
                MACHINE,
                "if not self.writes.is_durable(self._hard_state):",
                "if self.term < 0:",
            ),
        ),
    ),
    Mutant(
        "term-not-raised",
        "A candidate stands for a term of its own.",
        (
            Edit(
                ELECTIONS,
                "state.term, state.voted_for = Term(state.term + 1), state.server_id",
                "state.term, state.voted_for = Term(max(state.term, 1)), state.server_id",
            ),
        ),
    ),
    Mutant(
        "vote-for-an-older-log",
        "Nobody votes for a server whose log is behind its own.",
        (
            Edit(
                ELECTIONS,
                "and not state.log.is_newer_than(request.last_index, request.last_term)\n",
                "\n",
            ),
        ),
    ),
    Mutant(
        "longer-log-wins",
        "The term of the last entry counts before the length of the log.",
        (
            Edit(
                LOG,
                "(self.last_term, self.last_index) > (last_term, last_index)",
                "self.last_index > last_index",
            ),
        ),
        scenario="longer-log",
    ),
    Mutant(
        "length-of-the-log-ignored",
        "Of two logs that end in one term the longer one is newer.",
        (
            Edit(
                LOG,
                "(self.last_term, self.last_index) > (last_term, last_index)",
                "self.last_term > last_term",
            ),
        ),
    ),
    Mutant(
        "half-is-a-majority",
        "Any two majorities share a server.",
        (Edit(QUORUM, "return voters // 2 + 1", "return (voters + 1) // 2"),),
    ),
    Mutant(
        "pre-votes-count-as-votes",
        "Who would vote for a server has not voted for it yet.",
        (
            Edit(
                ELECTIONS,
                "    state.granted = {state.server_id}\n",
                "    state.granted = {state.server_id} | (set() if pre else state.granted)\n",
            ),
        ),
    ),
    Mutant(
        "leader-ignores-a-higher-term",
        "A leader that hears of a higher term leads no more.",
        (
            Edit(
                MACHINE,
                "if message.term > self.term:",
                "if message.term > self.term and self.leadership is None:",
            ),
        ),
    ),
    Mutant(
        "no-pre-vote",
        "A server that was cut off comes back without a higher term, and deposes nobody.",
        (
            Edit(
                MACHINE,
                "self._campaign(now, pre=True)",
                "self._campaign(now, pre=False)",
            ),
        ),
        defect="N8",
    ),
    Mutant(
        "no-stickiness",
        "A server that hears its leader helps nobody to depose it.",
        (Edit(ELECTIONS, "if state.is_bound(now) and not request.transfer and", "if now < 0 and"),),
        defect="N8",
    ),
    Mutant(
        "gone-leader-loses-its-lease",
        "Who hears that a leader's process has ended waits for the end of its lease: it may live.",
        (Edit(ELECTIONS, "expired = max(now, state.promised_until)", "expired = now"),),
        scenario="word-of-the-last-follower",
    ),
    Mutant(
        "former-leader-gets-a-short-lease",
        "A leader that counts on an election timeout is helped for so long.",
        (
            Edit(
                FOLLOWING,
                "now + (lease or state.options.election_timeout)",
                "now + state.options.lease",
            ),
        ),
        runs=f"{_TRANSCRIPT}[gone-leader-of-a-former-release-keeps-its-lease]",
    ),
    Mutant(
        "promise-not-renewed",
        "Each round renews the promise that the leader's lease rests on.",
        (Edit(FOLLOWING, " or round_ > state.promised_round:", ":"),),
    ),
    Mutant(
        "entries-extend-the-promise",
        "A gone leader's successor waits for the lease of the last round, and no longer.",
        (Edit(FOLLOWING, "round_ > state.promised_round:", "round_ >= state.promised_round:"),),
        runs=f"{_TRANSCRIPT}[gone-leader-gets-no-lease-from-entries]",
    ),
    Mutant(
        "loyal-only-during-the-lease",
        "One lost heartbeat does not let a server that is cut off depose the leader.",
        (Edit(STATE, "now < self.last_contact + self.options.loyalty", "now < 0"),),
        runs=f"{_TRANSCRIPT}[late-heartbeat-deposes-nobody]",
    ),
    Mutant(
        "killed-leader-waited-for",
        "When a leader's process has ended nobody waits for the election timeout.",
        (Edit(MACHINE, "Role.FOLLOWER and peer == self.leader_id:", "Role.SOLO:"),),
    ),
    Mutant(
        "no-check-quorum",
        "A leader that is cut off steps down within an election timeout.",
        (
            Edit(
                REPLICATION, "and silence > state.options.election_timeout:", "and silence > NEVER:"
            ),
        ),
        defect="N8",
    ),
    Mutant(
        "learner-stands-for-election",
        "Only a voter stands for election.",
        (Edit(STATE, "            and self.server_id in self.log.configuration.voters\n", ""),),
        scenario="learner-without-a-leader",
    ),
    Mutant(
        "new-voter-waits-for-a-heartbeat",
        "A learner that an entry has made a voter stands for election, even if nothing follows.",
        (
            Edit(
                STATE,
                "max(deadline, self.promised_until)",
                "max(deadline, self.promised_until) if self.may_campaign else NEVER",
            ),
        ),
    ),
    Mutant(
        "timeouts-not-random",
        "Election timeouts are random, so that a split vote is not followed by another.",
        (Edit(STATE, "campaigns_last + self.random())", "campaigns_last + 0.5)"),),
        defect="N7",
        scenario="alike-machines",
    ),
    Mutant(
        "votes-asked-one-by-one",
        "All voters are asked at once, so that dead ones cost an election no time.",
        (
            Edit(
                ELECTIONS,
                "for peer in sorted(state.voters - {state.server_id}):\n",
                "for peer in sorted(state.voters - {state.server_id})[: len(state.voters) // 2]:\n",
            ),
        ),
        defect="N7",
    ),
)
