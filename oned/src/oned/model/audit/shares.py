"""Decides whose audit records are deleted when the trail is full: those of its largest users.

The space is divided equally among groups, and within a group among *audit shares*. Each user has
two: one for changes, and one for notes, the records of calls that changed nothing. Unused space
goes to the others. So a flood displaces only its own records, even if a group's administrator
spreads it over many users.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping

Share = tuple[int, int, int]
"""A record's group, caller and ``is_note``."""


def excess(used: Mapping[Share, int], room: int) -> Counter[Share]:
    """Return the bytes that each share must give up, so that all fit into ``room``."""
    groups: defaultdict[int, dict[Share, int]] = defaultdict(dict)
    for share, size in used.items():
        groups[share[0]][share] = size
    surplus: Counter[Share] = Counter()
    for gid, allowed in _divide(
        {group_id: sum(groups[group_id].values()) for group_id in groups}, room
    ).items():
        for share, kept in _divide(groups[gid], allowed).items():
            surplus[share] = used[share] - kept
    return +surplus


def _divide[K](wanted: Mapping[K, int], room: int) -> dict[K, int]:
    """Divide ``room`` by max-min fairness, and return each key's amount, at most what it wants."""
    granted: dict[K, int] = {}
    for key in sorted(wanted, key=wanted.__getitem__):
        granted[key] = min(wanted[key], room // (len(wanted) - len(granted)))
        room -= granted[key]
    return granted
