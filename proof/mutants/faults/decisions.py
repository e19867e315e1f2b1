"""Faults of the request pipeline: what a decision rests on, and what may be in flight.

The simulator's clients neither delete users nor write megabytes, so tests find some of these.
"""

from proof.mutants.faults import CHANGES, FACTS, HOLDS
from proof.mutants.mutant import Edit, Mutant

_TEST = "tests/oned/transactions/test_decisions_under_way.py::test_"

MUTANTS = (
    Mutant(
        "decision-beside-a-change",
        "No decision rests on a row that is about to change.",
        (
            Edit(
                FACTS,
                "self._pending.first(keys, ticket=self._hold.ticket)",
                "self._pending.first((), ticket=self._hold.ticket)",
            ),
        ),
    ),
    Mutant(
        "decision-that-waits",
        "What was read is still true when the change is queued.",
        (
            Edit(
                CHANGES,
                "            change = self._propose(",
                "            await asyncio.sleep(0.01)\n            change = self._propose(",
            ),
        ),
    ),
    Mutant(
        "absence-not-tracked",
        "A decision also rests on what it did not find, such as a free name.",
        (Edit(FACTS, "self.depend_on(rows.read(", "answer and self.depend_on(rows.read("),),
        runs=f"{_TEST}a_rename_waits_for_a_name_that_it_did_not_find",
    ),
    Mutant(
        "caller-not-tracked",
        "A decision rests on the row of its caller.",
        (Edit(CHANGES, 'Key(_USERS, "oid", caller.uid), zone.row', "zone.row"),),
        runs=f"{_TEST}a_user_who_goes_creates_nothing",
    ),
    Mutant(
        "caller-not-read-again",
        "A call that has waited reads everything again, its caller too.",
        (Edit(CHANGES, "break\n                caller = authenticate()", "break"),),
        runs=f"{_TEST}a_user_who_goes_creates_nothing",
    ),
    Mutant(
        "only-the-main-object-tracked",
        "No method chooses locks: every row that it reads counts.",
        (Edit(FACTS, "self.depend_on(rows.read(", "self._answers or self.depend_on(rows.read("),),
        runs=f"{_TEST}a_rename_waits_for_a_name_that_it_did_not_find",
    ),
    Mutant(
        "room-not-kept",
        "Bytes in flight are bounded.",
        (Edit(CHANGES, "hold.keep_room(change[0])", "pass"),),
        runs=f"{_TEST}bytes_in_flight_are_bounded",
    ),
    Mutant(
        "room-not-given-back",
        "A change that has an outcome is no longer in flight.",
        (Edit(HOLDS, "lambda _: self._budget.give(self._payer, size)", "lambda _: None"),),
        runs=f"{_TEST}bytes_in_flight_are_bounded",
    ),
)
