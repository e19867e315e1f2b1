"""When a live migration is given up."""

import pytest

from oned.agent.errors import Failed
from oned.agent.facets.migrations import Progress
from oned.agent.migration.convergence import Convergence, describe


@pytest.mark.parametrize(
    ("sample", "second", "reason"),
    [
        (lambda _: None, 600, "sent nothing.*raise MIGRATION_TIMEOUT"),
        (lambda now: Progress(int(now >= 500), 1, 1), 530, "sent nothing for 30 seconds"),
        (lambda now: Progress(min(now, 100), 1, 1), 130, "sent nothing"),
        (lambda now: Progress(now, 1, 1, now, min(now, 99)), 109, "does not converge"),
        (lambda now: Progress(now, 1, 1, now // 60, 99), 180, "does not converge"),
    ],
    ids=["no job", "slow start", "dead link", "short passes", "long passes"],
)
def test_a_hopeless_migration_is_given_up_and_no_sooner(sample, second, reason):
    judge = Convergence(0, 3600)
    for now in range(second):
        judge.check(sample(now), now)
    with pytest.raises(Failed, match=reason):
        judge.check(sample(second), second)


def test_progress_is_one_line():
    assert describe(Progress(0, 0, 0)) == "0%, 0 of 0 MiB left"
    assert describe(Progress(9 << 30, 1 << 30, 4 << 30, 3, 40)) == (
        "75%, 1024 of 4096 MiB left, pass 3, guest throttled by 40%"
    )


def test_slow_hosts_may_be_silent_for_longer():
    judge, progress = Convergence(0, 3600, 4), Progress(1, 1, 1)
    for now in (0, 119):
        judge.check(progress, now)
    with pytest.raises(Failed, match="for 120 seconds"):
        judge.check(progress, 120)
