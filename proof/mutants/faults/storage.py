"""One transaction, applied once, the same everywhere."""

from proof.mutants.faults import APPLYING, GROUP_COMMIT, PURGING, RECORDS, STORE, WRITING
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "applied-index-in-another-transaction",
        "An entry and the note that it is applied are one transaction.",
        (
            Edit(
                WRITING,
                "            after = self._save(after)\n        self.state = after\n",
                "            behind = self._save(after._replace(applied=before.applied))\n"
                "        with self._transaction(sync=False):\n"
                "            after = server_state.save(self._writer, behind, after)\n"
                "        self.state = after\n",
            ),
        ),
        defect="N4",
    ),
    Mutant(
        "failing-statement-skipped",
        "A statement that fails fails its call; it is not skipped and the rest called a success.",
        (
            Edit(
                APPLYING,
                "                execute(*statement)\n",
                "                try:\n"
                "                    execute(*statement)\n"
                "                except DriverError:\n"
                "                    continue\n",
            ),
        ),
        defect="N5",
    ),
    Mutant(
        "rejected-entry-half-applied",
        "An entry's statements are applied all or not at all.",
        (Edit(APPLYING, 'execute("ROLLBACK TO entry")', "pass"),),
    ),
    Mutant(
        "applied-again-after-a-restart",
        "Each entry is applied once.",
        (
            Edit(
                STORE,
                'ORDER BY log_index", (state.applied,))\n'
                "        self._unapplied = deque(records.look_through(rows, state.applied))\n",
                'ORDER BY log_index", (state.applied - 1,))\n'
                "        self._unapplied = deque(records.look_through(rows, state.applied - 1))\n",
            ),
        ),
    ),
    Mutant(
        "batch-applied-backwards",
        "Entries are applied in the order of the log.",
        (
            Edit(
                WRITING,
                "                while pending and pending[0].index <= write.apply_to:\n"
                "                    entry = pending.popleft()\n",
                "                batch = []\n"
                "                while pending and pending[0].index <= write.apply_to:\n"
                "                    batch.append(pending.popleft())\n"
                "                while batch:\n"
                "                    entry = batch.pop()\n",
            ),
        ),
    ),
    Mutant(
        "removed-entry-is-applied",
        "An entry that was removed from the log is never applied.",
        (
            Edit(
                WRITING,
                "                while pending and pending[-1].index >= write.truncate_from:\n"
                "                    pending.pop()\n",
                "",
            ),
        ),
    ),
    Mutant(
        "contradicting-entry-kept-on-disk",
        "The log on disk is the log in memory.",
        (
            Edit(
                WRITING,
                'self._writer.execute("DELETE FROM logdb WHERE log_index>=?",'
                " (write.truncate_from,))",
                "pass",
            ),
            Edit(RECORDS, '"INSERT INTO logdb (', '"INSERT OR IGNORE INTO logdb ('),
        ),
    ),
    Mutant(
        "purge-takes-what-is-not-applied",
        "Only applied records are purged.",
        (
            Edit(
                PURGING,
                "min(self.state.applied - retention, self.state.base_index + limit)",
                "min(self.last()[0], self.state.base_index + limit)",
            ),
            Edit(
                GROUP_COMMIT,
                "min(store.state.applied - retention, store.state.base_index + limit)",
                "min(store.last()[0], store.state.base_index + limit)",
            ),
        ),
    ),
    Mutant(
        "purge-forgets-the-members",
        "The member set survives the purge of the record that made it.",
        (Edit(PURGING, "base_term=term, base_configuration=configuration", "base_term=term"),),
    ),
    Mutant(
        "purged-before-raft-knows",
        "Raft never looks for a record that was purged.",
        (
            Edit(
                GROUP_COMMIT,
                "self._replica.core.log.compact(base, store.term_at(base))",
                "pass",
            ),
        ),
        runs="tests/oned/node/test_maintenance.py"
        "::test_a_purge_takes_small_steps_that_raft_knows_of_beforehand",
    ),
)
