"""All methods, kinds of objects, tables and data migrations, discovered below this folder.

A model or method becomes available at a certain level.
"""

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
from oned.resources.zone.credentials import conversion, reencryption


def _discover(package: ModuleType) -> Iterator[ModuleType]:
    """Import a package's modules recursively, and yield those that have ``register``.

    A subpackage with its own ``register`` is yielded instead of being searched.
    """
    for module_info in iter_modules(package.__path__, f"{package.__name__}."):
        module = import_module(module_info.name)
        if "register" in vars(module):
            yield module
        elif module_info.ispkg:
            yield from _discover(module)


_MODULES = tuple(_discover(resources))


def _order(model: type[PoolObject]) -> tuple[int, int]:
    """Return a model's sort key: the zone level that introduced it, then its object type."""
    return model.KIND.level, model.KIND.type


MODELS = tuple(sorted(objects.MODELS.values(), key=_order))
"""The model of every pool, in the order of their levels."""

LATEST = levels.LATEST
"""The highest zone level that this server supports."""

TABLES = tuple(sorted(table.DECLARED.values(), key=lambda each: (each.level, each.name)))
"""Every declared table other than the pools."""

conversion.declare_migrations([*TABLES, *(model.KIND.rows for model in MODELS)])
reencryption.declare_migrations([model.KIND.rows for model in MODELS], TABLES)

DATA_MIGRATIONS = dict(sorted(data_migrations.DECLARED.items()))
"""Every data migration, by name."""


def _is_in(model: type[PoolObject], module: str) -> bool:
    """Return True if ``model`` is defined in the named module, or in one of its submodules."""
    return f"{model.__module__}.".startswith(f"{module}.")


def all_methods() -> Registry:
    """Build a registry of every resource's API methods.

    By default, a method needs the highest zone level among the models that its module or package
    defines.
    """
    registry = Registry()
    for module in _MODULES:
        kinds = [model.KIND for model in MODELS if _is_in(model, module.__name__)]
        with registry.since(max((kind.level for kind in kinds), default=levels.FLOOR)):
            module.register(registry)
    return registry
