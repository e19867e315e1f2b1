"""The plan of `make chaos-cloud` leaves nothing out."""

from __future__ import annotations

from typing import get_args

import pytest

from lab.cloudlab.servers import Fault
from oned.resources.vms.lifecycle import Action
from proof.cloud import rounds
from proof.cloud.operations import OPERATIONS, moments_of


@pytest.mark.parametrize("first", [0, 1, 1001])
def test_consecutive_seeds_cover_every_case(first: int) -> None:
    plans = map(rounds.plan, range(first, first + rounds.ROUNDS))
    assert {(case.operation, fault, case.moment) for fault, cases in plans for case in cases} == {
        (operation, fault, moment)
        for operation in OPERATIONS
        for fault in Fault
        for moment in moments_of(operation)
    }


def test_every_action_of_the_life_cycle_has_an_operation() -> None:
    assert set(get_args(Action)) <= {operation.action for operation in OPERATIONS}
