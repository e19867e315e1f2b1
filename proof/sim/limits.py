"""Shrinks limits of the shipped source in some seeds, so that short runs reach them.

A full batch, a closed window or an evicted entry then takes a dozen entries instead of thousands.
FoundationDB calls this "buggify".
"""

import random
from types import ModuleType

from oned.raft import leader_state, log, progress

type Limits = tuple[tuple[ModuleType, str, int], ...]

SMALL: Limits = (
    (leader_state, "BATCH_ENTRIES", 4),
    (leader_state, "BATCH_BYTES", 600),
    (progress, "WINDOW", 2),
    (log, "TAIL_ENTRIES", 16),
)
"""Module, name and small value of each."""

_SHIPPED: dict[tuple[ModuleType, str], int] = {}


def set_limits(seed: int | str, limits: Limits = SMALL) -> None:
    """Make some limits small, others as they are shipped."""
    chance = random.Random(f"{seed} limits")
    for module, name, small in limits:
        shipped = _SHIPPED.setdefault((module, name), getattr(module, name))
        setattr(module, name, small if chance.random() < 0.4 else shipped)


def restore_limits() -> None:
    """Undo ``set_limits``."""
    for (module, name), shipped in _SHIPPED.items():
        setattr(module, name, shipped)
