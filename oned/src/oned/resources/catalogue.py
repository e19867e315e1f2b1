"""All that this release serves, found in the modules beside this one."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from oned import resources
from oned.model.calls import migrations
from oned.model.calls.registry import Registry
from oned.model.pools import objects
from oned.model.pools.objects import PoolObject
from oned.model.tables import levels, table

_MODULES = tuple(
    import_module(f"{resources.__name__}.{found.name}")
    for found in iter_modules(resources.__path__)
    if found.name != "catalogue"
)


def _order(model: type[PoolObject]) -> tuple[int, int]:
    return model.KIND.level, model.KIND.type


MODELS = tuple(sorted(objects.MODELS.values(), key=_order))
"""Every kind of objects that has a table of its own, those of the first level first."""

LATEST = levels.LATEST
"""The level of a zone whose servers all run this release."""

TABLES = tuple(sorted(table.DECLARED.values(), key=lambda each: (each.level, each.name)))
"""Every declared table that is no pool."""

MIGRATIONS = dict(sorted(migrations.DECLARED.items()))
"""Every data migration, by name."""


def _is_in(model: type[PoolObject], module: str) -> bool:
    return f"{model.__module__}.".startswith(f"{module}.")


def all_methods() -> Registry:
    """Every resource's methods by name."""
    registry = Registry()
    for module in _MODULES:
        kinds = [model.KIND for model in MODELS if _is_in(model, module.__name__)]
        if hasattr(module, "register"):
            with registry.since(max((kind.level for kind in kinds), default=1)):
                module.register(registry)
    return registry
