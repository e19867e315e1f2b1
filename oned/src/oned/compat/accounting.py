"""Stubs for release 0.5's repair of accounting records, whose times are now clamped when read."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.transactions.changes import Changes


async def run(changes: Changes) -> None:
    """Return at once: no record needs a repair."""


def repair(call: Call, after: int) -> None:
    """Do nothing, and return None, which told callers that no further records need a repair."""
