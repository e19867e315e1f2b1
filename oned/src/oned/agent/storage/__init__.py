"""The host's half of the storage backends. ``oned.resources.datastores.backends`` has the other."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from posixpath import dirname

from oned.agent import disks
from oned.agent.attempt import Attempt
from oned.agent.errors import AgentError
from oned.agent.protocol import Disk, Machine
from oned.agent.storage.interface import Store
from oned.agent.storage.local import LocalStore
from oned.agent.storage.shared import SharedStore

BACKENDS: dict[str, Callable[[Attempt, Machine], Store]] = {
    "local": LocalStore,
    "shared": SharedStore,
}


def of(attempt: Attempt, machine: Machine) -> Store:
    """The volumes of a VM in its system datastore."""
    name = machine.get("storage", "local")
    if name not in BACKENDS:
        raise AgentError(f"This release has no storage backend {name}. Finish the zone's upgrade")
    return BACKENDS[name](attempt, machine)


def mounts(machine: Machine, volumes: Iterable[Disk] = ()) -> list[str]:
    """The directories on this host of a VM's system datastore, and of these volumes' images."""
    return [dirname(machine["directory"]), *disks.mounts(it["source"] for it in volumes)]
