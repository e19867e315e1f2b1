"""Methods of OpenNebula that answer "not supported yet": backups and raw SQL."""

from __future__ import annotations

from oned.model.calls.registry import Registry

RESOURCES = ("backupjob",)

METHODS = {
    "image": "restore",
    "system": "sql sqlquery",
    "vm": "backup backupcancel restore",
}


def register(registry: Registry) -> None:
    """Declare the fallbacks."""
    for noun in RESOURCES:
        registry.unsupported(f"one.{noun}.*")
        registry.unsupported(f"one.{noun}pool.info")
    for noun, verbs in METHODS.items():
        for verb in verbs.split():
            registry.unsupported(f"one.{noun}.{verb}")
