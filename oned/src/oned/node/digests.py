"""Decides which databases differ, from the digests of one range at one log index."""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from oned.raft.types import ServerId

__all__ = ["Judgement", "judge"]


class Judgement(NamedTuple):
    """The result of a comparison.

    Attributes:
        differing: servers that disagree with the majority; without one, all that answered.
        has_majority: whether a majority of the voters agrees.
    """

    differing: frozenset[ServerId]
    has_majority: bool


def judge(digests: Mapping[ServerId, str], voters: frozenset[ServerId]) -> Judgement | None:
    """Compare the voters' digests. Return None if too few answered.

    A majority of all voters must agree, not just of those that answered. Otherwise two of five
    servers with the same corruption could outvote a third.
    """
    answers = {server: digest for server, digest in digests.items() if server in voters}
    majority = len(voters) // 2 + 1
    if len(answers) < majority:
        return None
    ((common, count),) = Counter(answers.values()).most_common(1)
    if count < majority:
        return Judgement(frozenset(answers), has_majority=False)
    differing = frozenset(server for server, digest in answers.items() if digest != common)
    return Judgement(differing, has_majority=True)
