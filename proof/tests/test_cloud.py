"""The plan of `make chaos-cloud` leaves nothing out."""

import pytest

from lab.cloudlab.servers import Fault
from lab.results import ROOT
from oned.resources.vms import lifecycle
from proof.cloud import rounds
from proof.cloud.operations import OPERATIONS, OWN_TESTS, moments_of, uncovered_steps


@pytest.mark.parametrize("first", [0, 1, 1001])
def test_consecutive_seeds_cover_every_case(first: int) -> None:
    plans = map(rounds.plan, range(first, first + rounds.ROUNDS))
    assert {(case.operation, fault, case.moment) for fault, cases in plans for case in cases} == {
        (operation, fault, moment)
        for operation in OPERATIONS
        for fault in Fault
        for moment in moments_of(operation)
    }


def test_every_declared_step_is_accounted_for() -> None:
    assert uncovered_steps() == []
    for kind, file in OWN_TESTS.items():
        assert kind in lifecycle.KINDS
        assert (ROOT / file).is_file()
