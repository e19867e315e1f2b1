"""Methods of OpenNebula that answer "not supported yet" unless a resource registers them.

A registered method always takes precedence, so implementing one needs no change here.
"""

from __future__ import annotations

from oned.model.calls.registry import Registry

RESOURCES = ("backupjob", "market", "marketapp", "secgroup")

METHODS = {
    "image": "restore",
    "system": "sql sqlquery",
    "vm": """
        attachsg backup backupcancel detachsg
        resize restore
        updateconf updatenic""",
}


def register(registry: Registry) -> None:
    """Declare the fallbacks."""
    for noun in RESOURCES:
        registry.unsupported(f"one.{noun}.*")
        registry.unsupported(f"one.{noun}pool.info")
    for noun, verbs in METHODS.items():
        for verb in verbs.split():
            registry.unsupported(f"one.{noun}.{verb}")
