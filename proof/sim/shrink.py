"""Shrinks a failing plan by omitting faults for as long as the rule still breaks."""

from dataclasses import replace

from proof.sim.run import Result
from proof.sim.suites import Suite

RUNS_MAX = 200
"""A bound on the search; what has been left out by then stays out."""


def shrink(suite: Suite, result: Result) -> tuple[Result, list[int]]:
    """A run with as few faults as can be found, and their numbers.

    Args:
        suite: of the seed.
        result: of the whole plan; it broke a rule.

    Returns:
        A run that broke the same rule, told in its notes. (After Zeller and Hildebrandt, 2002:
        ever smaller parts are left out, and stay out when the rule breaks without them.)
    """
    assert result.violation is not None
    kept = [fault.number for fault in suite.plan(result.seed)]
    best, runs = result, 0
    size = max(1, len(kept) // 2)
    while runs < RUNS_MAX:
        smaller = False
        # From the end: late faults seldom matter, and leaving one out moves no earlier part.
        for start in reversed(range(0, len(kept), size)):
            tried = kept[:start] + kept[start + size :]
            found = suite.simulate(result.seed, keep=tried)
            runs += 1
            if found.violation is not None and found.violation.rule == result.violation.rule:
                best, kept, smaller = found, tried, True
            if runs >= RUNS_MAX:
                break
        if size == 1 and not smaller:
            break
        size = max(1, size // 2)
    told = suite.simulate(result.seed, keep=kept, notes=True)
    return replace(best, notes=told.notes), kept
