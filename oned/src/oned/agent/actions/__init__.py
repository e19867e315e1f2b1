"""The actions: one function for each kind of order that the leader can send to a host.

An action takes the ``Attempt`` (this agent's run of the order) and the order's ``work`` (its
arguments, typed in ``oned.agent.protocol``). It returns a ``Result`` or raises ``Failed``. It must
be idempotent, because it runs again after a crash.

Each module has ``ACTIONS``: its ``Action`` objects by name. A storage backend may add its own.
Begin reading at ``basic``.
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
    """Return the actions of all modules and storage backends, by name."""
    by_name: dict[str, Action] = {}
    modules = (import_module(module.name) for module in iter_modules(__path__, f"{__name__}."))
    backends = storage.backends().values()
    for actions in (
        *(module.ACTIONS for module in modules),
        *(backend.actions for backend in backends),
    ):
        assert by_name.keys().isdisjoint(actions), (
            f"declared twice: {by_name.keys() & actions.keys()}"
        )
        by_name.update(actions)
    return by_name
