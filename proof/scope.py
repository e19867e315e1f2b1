"""The scope of a fault: which servers it hits. The simulator and chaos try each in every scope."""

import random
from collections.abc import Iterable
from enum import StrEnum

LEADER_SHARE = 0.5
"""How often a minority or majority includes the leader."""


class Scope(StrEnum):
    ONE = "one"
    """The leader."""
    MINORITY = "minority"
    """The largest one."""
    MAJORITY = "majority"
    """The smallest one."""
    ALL = "all"

    def choose(self, names: Iterable[str], leader: str | None, chance: random.Random) -> list[str]:
        """Return the names of the servers to hit, sorted."""
        order = sorted(names)
        chance.shuffle(order)
        count = {
            Scope.ONE: 1,
            Scope.MINORITY: max((len(order) - 1) // 2, 1),
            Scope.MAJORITY: len(order) // 2 + 1,
            Scope.ALL: len(order),
        }[self]
        # A minority of one is a follower, or it would repeat ONE.
        hits_leader = self is Scope.ONE or (count > 1 and chance.random() < LEADER_SHARE)
        order.sort(key=lambda name: name == leader, reverse=hits_leader)
        return sorted(order[:count])
