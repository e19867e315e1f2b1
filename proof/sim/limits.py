"""Shrinks limits of the shipped source in some seeds, so that short runs reach them.

A full batch, a closed window or an evicted entry then takes a dozen entries instead of thousands.
FoundationDB calls this "buggify".
"""

from __future__ import annotations

import random
from types import ModuleType

from oned.raft import leader_state, log, progress

SMALL: tuple[tuple[ModuleType, str, int], ...] = (
    (leader_state, "BATCH_ENTRIES", 4),
    (leader_state, "BATCH_BYTES", 600),
    (progress, "WINDOW", 2),
    (log, "TAIL_ENTRIES", 16),
)
"""Module, name and small value of each."""

_SHIPPED = {(module, name): getattr(module, name) for module, name, _ in SMALL}


def set_limits(seed: int) -> None:
    """Make some limits small, others as they are shipped."""
    chance = random.Random(f"{seed} limits")
    for module, name, small in SMALL:
        setattr(module, name, small if chance.random() < 0.4 else _SHIPPED[module, name])
