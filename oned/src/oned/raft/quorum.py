"""Majorities: pure functions of sets and counts."""

from collections.abc import Iterable, Mapping

from oned.raft.types import ServerId


def majority(voters: int) -> int:
    """Return the size of a quorum. Without voters it is 1, which can never be reached."""
    return voters // 2 + 1


def is_quorum(granted: Iterable[ServerId], voters: frozenset[ServerId]) -> bool:
    """Whether ``granted`` contains a majority of ``voters``."""
    return len(voters.intersection(granted)) >= majority(len(voters))


def reached[Comparable: (int, float)](
    values: Mapping[ServerId, Comparable], voters: frozenset[ServerId]
) -> Comparable:
    """Return the largest value that a majority of voters has reached. A missing one counts as 0.

    For match indexes, this is the highest index on a quorum. For times of last contact, it is the
    latest time at which a quorum had been heard.
    """
    ordered = sorted([values.get(voter, 0) for voter in voters], reverse=True)
    needed = majority(len(voters))
    return ordered[needed - 1] if len(ordered) >= needed else 0


def differ_by_one(before: frozenset[ServerId], after: frozenset[ServerId]) -> bool:
    """Whether at most one voter was added or removed, so that any two majorities overlap."""
    return len(before.symmetric_difference(after)) <= 1
