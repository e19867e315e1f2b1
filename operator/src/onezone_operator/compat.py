"""Keeps the import paths of earlier releases working. The project itself uses none of them.

A package that has former paths calls ``install`` at the end of its ``__init__``.
"""

from __future__ import annotations

import sys
from pkgutil import resolve_name

_MOVED = {
    "aliases": "compat",
    "handlers.leadership": "handlers.lease_holder",
    "models.backups:Bootstrap": "models.bootstrap:Bootstrap",
    "models.onezone:HostName": "models.base:HostName",
    "models.onezone:IssuerReference": "models.tls:IssuerReference",
    "models.onezone:MetalLB": "models.endpoint:MetalLB",
    "models.onezone:RetentionPolicy": "models.storage:RetentionPolicy",
    "models.onezone:StringMap": "models.base:StringMap",
    "models.onezone:Toleration": "models.scheduling:Toleration",
    "reconcile.founding": "reconcile.forced_bootstrap",
    "reconcile.leadership": "reconcile.leader_election",
    "resources.pod:USER_ID": "resources.containers:USER_ID",
}
ALIASES = {f"onezone_operator.{old}": f"onezone_operator.{new}" for old, new in _MOVED.items()}
"""The current path for each former ``module`` or ``module:name``."""


def install(package: str = "onezone_operator") -> None:
    """Bind the former paths of a package's own modules, which imports their successors."""
    for former, current in ALIASES.items():
        module, _, name = former.partition(":")
        parent, _, last = module.rpartition(".")
        if parent != package:
            continue
        target = resolve_name(current if name else f"{current}:")
        if name:
            setattr(resolve_name(f"{module}:"), name, target)
        else:
            sys.modules[module] = target
            setattr(sys.modules[parent], last, target)
