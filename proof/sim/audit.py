"""The rule that each change of a client has exactly one audit record, whichever server dies."""

import json
from collections import Counter
from collections.abc import Iterator

from proof.chaos.clients import Records
from proof.linearizability import Outcome
from proof.sim.ledger import Ledger

_CALLS = {
    "INSERT INTO document_pool": ("one.document.allocate", 0),
    "UPDATE document_pool": ("one.document.update", -1),
}
"""The call that a statement comes from, and the position of the document's ID in it."""


def unequal(ledger: Ledger, records: Records) -> Iterator[str]:
    """Compare the committed changes of the clients' documents with the records about them.

    Other rules show that the committed changes include all that were acknowledged.
    """
    documents = {int(str(each.key)) for each in (*records.registers, *records.sets)}
    documents |= {int(it.result) for it in records.allocations if it.outcome is Outcome.OK}
    changes: Counter[tuple[str, int]] = Counter()
    for data in ledger.audited:
        for sql, values in json.loads(data)[1]:
            changes.update((call, values[at]) for it, (call, at) in _CALLS.items() if it in sql)
    recorded: Counter[tuple[str, int]] = Counter()
    for objects, details in ledger.reference.rows("SELECT objects, details FROM audit_records"):
        if str(objects).startswith(",document "):
            recorded[json.loads(str(details))["call"], int(str(objects).split()[1])] += 1
    for call, oid in sorted(changes | recorded):
        if oid in documents and changes[call, oid] != recorded[call, oid]:
            yield f"{changes[call, oid]} of {call} for {oid} have {recorded[call, oid]} records"
