"""Keeps the import paths of earlier releases working."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

ALIASES = {
    "onezone_operator.handlers.leadership": "onezone_operator.handlers.lease_holder",
    "onezone_operator.reconcile.founding": "onezone_operator.reconcile.forced_bootstrap",
    "onezone_operator.reconcile.leadership": "onezone_operator.reconcile.leader_election",
}
MOVED_NAMES = {
    "models.backups": {"Bootstrap": "models.bootstrap"},
    "models.onezone": {
        "HostName": "models.base",
        "IssuerReference": "models.tls",
        "MetalLB": "models.endpoint",
        "RetentionPolicy": "models.storage",
        "StringMap": "models.base",
        "Toleration": "models.scheduling",
    },
    "resources.pod": {"USER_ID": "resources.containers"},
}
"""By module: the names that it once defined, and where they are now."""


class _MovedNamesLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        moved = MOVED_NAMES[self.name.partition(".")[2]]

        def look_up(name: str) -> object:
            if name not in moved:
                raise AttributeError(f"module {self.name!r} has no attribute {name!r}")
            return getattr(import_module(f"{__package__}.{moved[name]}"), name)

        vars(module)["__getattr__"] = look_up


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self.name)


class _Finder:
    def find_spec(
        self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        package, _, module = name.partition(".")
        if package == __package__ and module in MOVED_NAMES:
            spec = PathFinder.find_spec(name, path)
            if spec and spec.origin:
                spec.loader = _MovedNamesLoader(name, spec.origin)
            return spec
        return ModuleSpec(name, _Loader(ALIASES[name], "")) if name in ALIASES else None


def install() -> None:
    sys.meta_path.insert(sys.meta_path.index(PathFinder), _Finder())
