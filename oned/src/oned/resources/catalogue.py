"""All methods, kinds of objects, tables and data migrations, discovered below this folder."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from pkgutil import iter_modules
from types import ModuleType

from oned import resources
from oned.model.calls import data_migrations
from oned.model.calls.registry import Registry
from oned.model.pools import objects
from oned.model.pools.objects import PoolObject
from oned.model.tables import levels, table


def _discover(package: ModuleType) -> Iterator[ModuleType]:
    """Import the modules, and yield those with ``register``. A package's covers its modules."""
    for found in iter_modules(package.__path__, f"{package.__name__}."):
        module = import_module(found.name)
        if "register" in vars(module):
            yield module
        elif found.ispkg:
            yield from _discover(module)


_MODULES = tuple(_discover(resources))


def _order(model: type[PoolObject]) -> tuple[int, int]:
    return model.KIND.level, model.KIND.type


MODELS = tuple(sorted(objects.MODELS.values(), key=_order))
"""The model of every pool, in the order of their levels."""

LATEST = levels.LATEST
"""The highest zone level that this server supports."""

TABLES = tuple(sorted(table.DECLARED.values(), key=lambda each: (each.level, each.name)))
"""Every declared table other than the pools."""

DATA_MIGRATIONS = dict(sorted(data_migrations.DECLARED.items()))
"""Every data migration, by name."""


def _is_in(model: type[PoolObject], module: str) -> bool:
    return f"{model.__module__}.".startswith(f"{module}.")


def all_methods() -> Registry:
    """Every resource's methods by name."""
    registry = Registry()
    for module in _MODULES:
        kinds = [model.KIND for model in MODELS if _is_in(model, module.__name__)]
        with registry.since(max((kind.level for kind in kinds), default=1)):
            module.register(registry)
    return registry
