"""A zone's content as one file: what it must hold, and what it may replace."""

from proof.mutants.faults import LEADER_STATE, MACHINE, REPLACING, SNAPSHOT, SNAPSHOTS
from proof.mutants.mutant import Edit, Mutant

_COMPACTED = "progress.next <= self.log.base_index"
_AGREES_IN_CORE = "agrees = self.log.term_at(index) == term"
_AGREES_ON_DISK = '"SELECT 1 FROM logdb WHERE log_index=? AND term=?"'

MUTANTS = (
    Mutant(
        "compacted-entry-never-sent",
        "A server that needs what is compacted gets a snapshot automatically.",
        (Edit(LEADER_STATE, "progress.needs_snapshot()", "return"),),
        defect="N11",
    ),
    Mutant(
        "full-window-hides-compaction",
        "A server that lost a full window of requests gets a snapshot once they are compacted.",
        (Edit(LEADER_STATE, _COMPACTED, f"progress.can_send and {_COMPACTED}"),),
        runs="tests/oned/raft/test_paper.py"
        "::test_follower_that_lost_a_full_window_gets_a_snapshot_once_it_is_compacted",
    ),
    Mutant(
        "older-snapshot-accepted",
        "A snapshot never replaces what is newer.",
        (
            Edit(
                SNAPSHOTS,
                "        if offer.index < core.commit:\n            return core.commit\n",
                "",
            ),
            Edit(REPLACING, "if header.index < before.applied:", "if header.index < 0:"),
        ),
        scenario="older-snapshot",
    ),
    Mutant(
        "snapshot-drops-the-tail-behind-it",
        "Entries behind a snapshot that the log agrees with were acknowledged, and stay.",
        (
            Edit(MACHINE, _AGREES_IN_CORE, "agrees = index < 0"),
            Edit(
                REPLACING,
                _AGREES_ON_DISK,
                '"SELECT 1 FROM logdb WHERE log_index=? AND term=? AND log_index<0"',
            ),
        ),
    ),
    Mutant(
        "snapshot-keeps-a-contradicting-tail",
        "Entries behind a snapshot go when the log does not agree with its end.",
        (
            Edit(MACHINE, _AGREES_IN_CORE, "agrees = index <= self.log.last_index"),
            Edit(
                REPLACING, _AGREES_ON_DISK, '"SELECT 1 FROM logdb WHERE log_index=? AND term<>-1-?"'
            ),
        ),
        scenario="snapshot-before-a-tail",
    ),
    Mutant(
        "snapshot-without-its-term",
        "A snapshot says in which term its last entry was made.",
        (Edit(SNAPSHOT, "        term = Term(row[0])\n", ""),),
    ),
    Mutant(
        "snapshot-without-its-members",
        "A snapshot says who the members were at its end.",
        (
            Edit(
                SNAPSHOT,
                "            configuration = server_state.decode_configuration(row[1])\n",
                "            pass\n",
            ),
        ),
    ),
    Mutant(
        "snapshot-lacks-a-table",
        "A snapshot holds all replicated tables.",
        (
            Edit(
                SNAPSHOT,
                "for table in levels.replicated(tables_of))",
                "for table in levels.replicated(tables_of) if table != 'pool_control')",
            ),
        ),
    ),
    Mutant(
        "snapshot-and-entries-both-applied",
        "An entry that a snapshot contains is not applied on top of it.",
        (
            Edit(
                REPLACING,
                "[e for e in self._unapplied if e.index > header.index] if agrees else []",
                "list(self._unapplied)",
            ),
        ),
    ),
    Mutant(
        "snapshot-acknowledged-before-it-is-durable",
        "A snapshot is acknowledged once it is synced.",
        (
            Edit(
                REPLACING,
                "self._transaction():\n            header = snapshot.restore",
                "self._transaction(sync=False):\n            header = snapshot.restore",
            ),
        ),
    ),
    Mutant(
        "broken-stream-counts-as-installed",
        "A snapshot stream that broke has given the server nothing.",
        (
            Edit(
                MACHINE,
                "            progress.probe_from(Index((progress.match if index is None else index)"
                " + 1))\n",
                "            progress.probe_from(Index(self.commit + 1))\n"
                "            progress.succeeded(self.commit)\n",
            ),
        ),
    ),
)
