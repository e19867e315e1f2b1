"""Declares host actions, and finds those of the modules in ``oned.agent.actions``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules
from typing import Any, NamedTuple

from oned.agent import actions
from oned.agent.attempt import Attempt
from oned.agent.protocol import Result


class Action(NamedTuple):
    """One kind of work on a host.

    Attributes:
        run: does the work. It inspects first, because an earlier attempt may have done a part.
        mounts: returns the datastore directories that must answer before the work begins.
    """

    run: Callable[[Attempt, Any], Awaitable[Result]]
    mounts: Callable[[Any], Iterable[str]] = lambda _work: ()


@cache
def declared() -> Mapping[str, Action]:
    """All actions, by the ``action`` key of their work."""
    found: dict[str, Action] = {}
    for module in iter_modules(actions.__path__, f"{actions.__name__}."):
        own = import_module(module.name).ACTIONS
        assert found.keys().isdisjoint(own), f"{module.name} declares an action again"
        found.update(own)
    return found
