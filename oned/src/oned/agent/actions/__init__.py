"""What a host does for each kind of order. Its type is in ``oned.agent.protocol``.

Each module has ``ACTIONS``: its ``Action`` objects by name. A storage backend may add its own.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules

from oned.agent import storage
from oned.agent.execution.action import Action


@cache
def declared() -> Mapping[str, Action]:
    """All actions, by the ``action`` key of their work."""
    found: dict[str, Action] = {}
    modules = (import_module(it.name) for it in iter_modules(__path__, f"{__name__}."))
    backends = storage.backends().values()
    for own in (*(it.ACTIONS for it in modules), *(it.actions for it in backends)):
        assert found.keys().isdisjoint(own), f"declared twice: {found.keys() & own.keys()}"
        found.update(own)
    return found
