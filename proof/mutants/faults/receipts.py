"""Writes that are repeated with an idempotency key."""

from proof.mutants.faults import CHANGES, HOLDING, KEYED_CALLS, RECEIPTS, ROUTE
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "receipt-not-stored",
        "A change with a key carries its receipt in its own entry.",
        (Edit(CHANGES, "once.record(call, result)", "pass"),),
        scenario="one-key-at-all-servers",
    ),
    Mutant(
        "receipt-not-looked-up",
        "A repetition gets the answer in the receipt, and does not run.",
        (Edit(CHANGES, "once.check(call)", "pass"),),
        scenario="one-key-at-all-servers",
    ),
    Mutant(
        "pending-receipt-ignored",
        "A repetition waits for a first attempt that is still being replicated.",
        (
            Edit(KEYED_CALLS, "slot = caller.uid, once.slot", "slot = caller.uid, once"),
            Edit(
                RECEIPTS,
                "_find(call.reader, call.author.uid,",
                "_find(call.reader._services.database.reader, call.author.uid,",
            ),
        ),
        scenario="one-key-at-all-servers",
    ),
    Mutant(
        "receipt-with-another-answer",
        "A repetition gets the answer that the first attempt gave.",
        (Edit(RECEIPTS, "number = answer if type", "number = answer + 1 if type"),),
        scenario="one-key-at-all-servers",
    ),
    Mutant(
        "new-key-for-each-repetition",
        "A forwarding server repeats a write with the key of its first attempt.",
        (Edit(ROUTE, "if not request.key and self._keeps", "if not envelope.key and self._keeps"),),
        scenario="forwarded-through-a-failover",
    ),
    Mutant(
        "lost-write-not-repeated",
        "A forwarded write ends as unknown only if no leader appears in time.",
        (Edit(HOLDING, "REPEATS_MAX = 2", "REPEATS_MAX = 0"),),
        scenario="forwarded-through-a-failover",
    ),
    Mutant(
        "stale-attempt-passed-on",
        "A forwarded write runs only in the term for which it was sent.",
        (
            Edit(
                ROUTE,
                "term=reign[0] if method.writes and is_repeatable and status.knows_term else 0",
                "term=0",
            ),
        ),
        scenario="stale-attempt",
    ),
    Mutant(
        "repetition-refused-by-a-former-leader",
        "Only a confirmed leader refuses a write that may have a receipt.",
        (Edit(KEYED_CALLS, "and not database.leads(is_confirmed=True):", "and term < 0:"),),
        runs="tests/oned/api/test_idempotency_keys.py::test_a_deposed_leader_does_not_refuse",
    ),
)
