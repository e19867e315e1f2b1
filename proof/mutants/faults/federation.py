"""Faults in what the zones of a federation share."""

from __future__ import annotations

from proof.mutants.mutant import Edit, Mutant

_COPYING, _PROMOTION = "oned.resources.federation.copying", "oned.resources.federation.promotion"
_RANDOM = (
    "tests/oned/federation/test_faults.py::test_three_zones_converge_and_report_what_they_lose"
)
_SCENARIO = "tests/oned/federation/test_replication.py::test_"

MUTANTS = (
    Mutant(
        "new-master-skips-no-ids",
        "No shared ID is given out twice.",
        (Edit(_PROMOTION, "raise_to(name, block * BLOCK)", "raise_to(name, 0)"),),
        runs=_RANDOM,
    ),
    Mutant(
        "lost-writes-not-reported",
        "An acknowledged shared write survives, or is reported.",
        (Edit(_COPYING, "if branch := copy.branch:", "if not (branch := copy.branch or 1):"),),
        runs=_RANDOM,
    ),
    Mutant(
        "snapshot-deletes-nothing",
        "The shared rows of all zones converge.",
        (Edit(_COPYING, "(*dict.fromkeys(surplus).items(), *sent.items())", "sent.items()"),),
        runs=_RANDOM,
    ),
    Mutant(
        "snapshot-ignores-unique-names",
        "A snapshot completes although objects exchange their names.",
        (Edit(_COPYING, "if row and part.unique:", "if row and part.unique and not wanted:"),),
        runs=f"{_SCENARIO}a_snapshot_is_complete_although_names_move_meanwhile",
    ),
    Mutant(
        "role-handed-over-early",
        "A planned promotion loses no shared write.",
        (Edit(_PROMOTION, " and cursor and cursor == head:", " and cursor and head:"),),
        runs=f"{_SCENARIO}a_planned_promotion_loses_nothing_under_load",
    ),
    Mutant(
        "forwarded-call-answered-early",
        "A caller sees its own shared write in a slave.",
        (Edit("oned.federation.forwarding", ">= done.head", ">= 0"),),
        runs=f"{_SCENARIO}a_caller_sees_its_write_however_slow_the_pull_is",
    ),
)
