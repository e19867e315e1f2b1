"""Host actions. Each module has ``ACTIONS``: its ``Action`` objects by name."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules

from oned.agent.execution.action import Action


@cache
def declared() -> Mapping[str, Action]:
    """All actions, by the ``action`` key of their work."""
    found: dict[str, Action] = {}
    for module in iter_modules(__path__, f"{__name__}."):
        own = import_module(module.name).ACTIONS
        assert found.keys().isdisjoint(own), f"{module.name} declares an action again"
        found.update(own)
    return found
