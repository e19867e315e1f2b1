"""Methods of OpenNebula that answer "not supported yet": raw SQL."""

from __future__ import annotations

from oned.model.calls.registry import Registry

METHODS = {"system": "sql sqlquery"}


def register(registry: Registry) -> None:
    """Declare the fallbacks."""
    for noun, verbs in METHODS.items():
        for verb in verbs.split():
            registry.unsupported(f"one.{noun}.{verb}")
