"""Collects the declarations in ``operations``."""

from typing import Any

from proof.discovery import modules_of
from proof.sim.cloud.declarations import CEPH, LOCAL, Case, Verb
from proof.sim.cloud.operations.ceph import ON_CEPH
from proof.sim.cloud.operations.lvm import ON_LVM


def _collect(name: str) -> dict[str, Any]:
    modules = modules_of("proof.sim.cloud.operations")
    items = [item for module in modules for item in getattr(module, name, {}).items()]
    assert len(dict(items)) == len(items), f"two modules have the same key in {name}"
    return dict(items)


_ALSO = {CEPH: ON_CEPH, **ON_LVM}

VERBS: dict[str, Verb] = _collect("VERBS")
FAILURE_STATES: dict[str, tuple[str, ...]] = _collect("FAILURE_STATES")
CASES: dict[str, tuple[Case, str]] = {
    name if storage == LOCAL else f"{name}:{storage}": (case, storage)
    for name, case in _collect("CASES").items()
    for storage in (*case.storages, *(it for it, names in _ALSO.items() if name in names))
}
"""Each case with its storage, by names such as ``resume`` and ``resume:shared``."""
