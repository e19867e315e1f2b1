"""Whose data is the zone's."""

from proof.mutants.faults import CONNECTIONS, CORRUPTION, LEADER_STATE, LINEAGE, MEMBERSHIP
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "rolled-back-disk-not-noticed",
        "What a disk promised counts no more once an older copy has taken its place.",
        (
            Edit(
                LINEAGE,
                "return remembered is not None and remembered.disk == disk"
                " and held < remembered.promised",
                "return False",
            ),
        ),
    ),
    Mutant(
        "rolled-back-leader-not-noticed",
        "Followers remember what their leader has committed on its own disk.",
        (Edit(LINEAGE, "            index = message.promised\n", "            pass\n"),),
        scenario="rolled-back-leader",
    ),
    Mutant(
        "leader-promises-what-is-not-durable",
        "A leader that crashes before its own sync is not taken for a rolled-back one.",
        (Edit(LEADER_STATE, "promised=min(commit, self.writes.durable)", "promised=commit"),),
    ),
    Mutant(
        "late-greeting-taken-for-a-rollback",
        "A greeting is compared only with what was promised before it was sent.",
        (Edit(LINEAGE, "known = link.remembered", "known = self._remembered.get(link.name)"),),
        scenario="late-greetings",
    ),
    Mutant(
        "truncation-taken-for-a-rollback",
        "A log that a new leader has shortened is no sign of a rollback.",
        (Edit(LINEAGE, "current = core.term, core.writes.durable", "current = self._held"),),
        scenario="truncated-on-a-slow-disk",
    ),
    Mutant(
        "changes-made-alone-not-noticed",
        "A server that has applied what the zone has not is sent the zone's data.",
        (
            Edit(
                LINEAGE,
                "return Refusal.DIVERGED if has_diverged(self._replica.core, hello.holds)"
                " else Refusal.NONE",
                "return Refusal.NONE",
            ),
        ),
    ),
    Mutant(
        "another-history-not-noticed",
        "The data of another zone, or of this one before it was founded anew, is not this one's.",
        (Edit(LINEAGE, "if not self._is_of_this_history(link.name, hello):", "if not hello:"),),
        scenario="of-another-history",
    ),
    Mutant(
        "refused-server-votes",
        "A server whose data is not the zone's does not vote, and does not lead.",
        (
            Edit(
                CONNECTIONS,
                " or link.refused:\n        return False",
                ":\n        return False",
            ),
            Edit(MEMBERSHIP, "        if link.refused:\n            return False\n", ""),
        ),
    ),
    Mutant(
        "refused-server-keeps-its-data",
        "A server whose data is not the zone's is sent the zone's.",
        (Edit(MEMBERSHIP, 'discard=hello.disk if link.refused else ""', 'discard=""'),),
    ),
    Mutant(
        "digests-asked-at-an-index-never-reached",
        "A lost request for digests delays the corruption check by one timeout only.",
        (Edit(CORRUPTION, "if all(self._round.digests.values()):", "if False:"),),
        scenario="lost-digest-request",
    ),
)
