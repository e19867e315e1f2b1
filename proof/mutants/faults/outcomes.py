"""What a caller is told of its change."""

from proof.mutants.faults import FORWARDING, NODE, PENDING_PROPOSALS, ROLE_CHANGES
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "unknown-told-as-failed",
        "An outcome that is not known is never told as a failure.",
        (
            Edit(
                PENDING_PROPOSALS,
                "            self._undecided.setdefault(index, []).append(proposal)\n",
                '            proposal.refuse(NotLeader("leadership was lost"))\n',
            ),
        ),
        defect="N10",
        scenario="no-leader-in-time",
    ),
    Mutant(
        "undecided-told-as-failed-in-the-end",
        "A change whose fate is not seen in time is told as unknown.",
        (
            Edit(
                PENDING_PROPOSALS,
                "            proposal.refuse(in_flight)\n",
                '            proposal.refuse(NotLeader("leadership was lost"))\n',
            ),
        ),
        defect="N10",
        scenario="no-leader-in-time",
    ),
    Mutant(
        "forwarding-told-as-failed",
        "A call that was forwarded and not answered is not told as a failure.",
        (
            Edit(
                FORWARDING,
                'lost("the leader did not answer in time", writes=writes)',
                'lost("the leader did not answer in time", writes=False)',
            ),
            Edit(
                FORWARDING,
                'lost("the connection to the leader was lost", writes=writes)',
                'lost("the connection to the leader was lost", writes=False)',
            ),
        ),
        defect="N10",
        scenario="no-leader-in-time",
    ),
    Mutant(
        "success-for-a-lost-write",
        "A leader that loses leadership reports no success that it did not see.",
        (
            Edit(
                PENDING_PROPOSALS,
                "            proposal.refuse(in_flight)\n",
                "            proposal.tell(None)\n",
            ),
        ),
        defect="N15",
        scenario="no-leader-in-time",
    ),
    Mutant(
        "success-by-position",
        "A caller is told of its own entry, not of another leader's at the same position.",
        (
            Edit(
                PENDING_PROPOSALS,
                "                if term == proposal.term:\n",
                "                if term is not None:\n",
            ),
        ),
        defect="N15",
    ),
    Mutant(
        "lost-leadership-unnoticed",
        "When leadership is lost, pending proposals are re-evaluated.",
        (
            Edit(
                ROLE_CHANGES,
                "            self._proposals.fail(\n"
                '                OutcomeUnknown("leadership was lost',
                '            str(\n                OutcomeUnknown("leadership was lost',
            ),
        ),
        defect="N15",
        scenario="no-leader-in-time",
    ),
    Mutant(
        "success-on-append",
        "Success is told when a majority has the entry, not when the leader has.",
        (
            Edit(
                PENDING_PROPOSALS,
                "                    self._in_flight[Index(first + offset)] = proposal\n",
                "                    self._in_flight[Index(first + offset)] = proposal\n"
                "                    proposal.done.done() or proposal.done.set_result(None)\n",
            ),
        ),
    ),
    Mutant(
        "outcome-of-the-entry-before",
        "A caller is told of its own entry, not of the one before it.",
        (
            Edit(
                PENDING_PROPOSALS,
                "self._in_flight[Index(first + offset)] = proposal\n",
                "self._in_flight[Index(first + offset - 1)] = proposal\n",
            ),
        ),
    ),
    Mutant(
        "refusal-told-as-success",
        "A change that the tables refused is not told as a success.",
        (
            Edit(
                PENDING_PROPOSALS,
                "        if refusal is not None:\n",
                "        if refusal is not None and self.done.done():\n",
            ),
        ),
    ),
    Mutant(
        "change-of-a-former-term-taken",
        "A change that was built on what was read in one term is not made in another.",
        (
            Edit(
                PENDING_PROPOSALS,
                "            if proposal.term != term:\n",
                "            if term < 0:\n",
            ),
            Edit(
                NODE,
                "if not core.is_leading or core.term != term:",
                "if not core.is_leading:",
            ),
        ),
    ),
)
