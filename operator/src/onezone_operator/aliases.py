"""Keeps the import paths of earlier releases working."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType

ALIASES = {
    "onezone_operator.handlers.leadership": "onezone_operator.handlers.lease_holder",
    "onezone_operator.reconcile.founding": "onezone_operator.reconcile.forced_bootstrap",
    "onezone_operator.reconcile.leadership": "onezone_operator.reconcile.leader_election",
}


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self.name)


class _Finder:
    def find_spec(
        self, name: str, _path: Sequence[str] | None, _target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        return ModuleSpec(name, _Loader(ALIASES[name], "")) if name in ALIASES else None


def install() -> None:
    sys.meta_path.append(_Finder())
