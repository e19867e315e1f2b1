"""A batch waits only while it grows, and within limits."""

import pytest

from oned.node.pending_proposals import GATHER_ENTRIES, GATHER_SECONDS, PendingProposals


@pytest.mark.parametrize(
    ("count", "age", "waits"),
    [(1, 0, False), (2, 0, True), (GATHER_ENTRIES, 0, False), (2, GATHER_SECONDS, False)],
)
async def test_a_batch_waits_for_one_step_after_several_proposals(count, age, waits):
    proposals = PendingProposals(lambda: 0.0)
    for _ in range(count):
        proposals.add(b"", None, 1)
    assert proposals.is_gathering(age) == waits
    assert not proposals.is_gathering(age)
