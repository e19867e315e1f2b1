"""Decides whose records go when the trail is full: the oldest of those who have the most.

The space is shared equally among groups, and within a group among its users' changes and their
notes. What one does not need goes to the others. So a flood removes only its own kind, even if a
group's administrator spreads it over many users.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import TypeVar

K = TypeVar("K")

Share = tuple[int, int, int]
"""A record's group, caller and ``is_note``."""


def excess(used: Mapping[Share, int], room: int) -> Counter[Share]:
    """Return the bytes that each share must give up, so that all fit into ``room``."""
    groups: defaultdict[int, dict[Share, int]] = defaultdict(dict)
    for share, size in used.items():
        groups[share[0]][share] = size
    found: Counter[Share] = Counter()
    for gid, allowed in _divide({it: sum(groups[it].values()) for it in groups}, room).items():
        for share, kept in _divide(groups[gid], allowed).items():
            found[share] = used[share] - kept
    return +found


def _divide(wanted: Mapping[K, int], room: int) -> dict[K, int]:
    """Divide by max-min fairness."""
    given: dict[K, int] = {}
    for key in sorted(wanted, key=wanted.__getitem__):
        given[key] = min(wanted[key], room // (len(wanted) - len(given)))
        room -= given[key]
    return given
