"""The audit record of a change."""

from proof.mutants.mutant import Edit, Mutant

_AUDIT = "oned.transactions.audit"

MUTANTS = (
    Mutant(
        "audit-record-follows-its-change",
        "A change has its audit record, even if the leader dies right after it.",
        (
            Edit(
                _AUDIT,
                "        call.changes += (records.insert(call, record),)\n",
                """\
        import asyncio
        from oned.base.errors import ProposalError
        from oned.model.tables.entry import Change

        database, own = self._database, Change((records.insert(call, record),))

        def propose(term=database.term):
            with suppress(ProposalError):
                done = database.propose(own, term=term)
                done.add_done_callback(lambda _: done.cancelled() or done.exception())

        asyncio.get_running_loop().call_later(0.1, propose)
""",
            ),
        ),
    ),
)
