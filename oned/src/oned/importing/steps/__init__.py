"""The steps of a conversion, one module for each topic."""

from __future__ import annotations

from oned.importing.settings import Place
from oned.importing.steps import (
    accounts,
    documents,
    hooks,
    hosts,
    markets,
    networks,
    quotas,
    routers,
    storage,
    zone,
)
from oned.importing.steps.leases import Leases
from oned.importing.steps.vms import Vms
from oned.importing.workspace import Workspace


def run(space: Workspace, version: str, place: Place | None) -> None:
    """Convert everything. What VMs refer to is read before them, and stored after them."""
    zone.begin(space, version, place)
    accounts.convert(space)
    documents.convert(space)
    hooks.convert(space)
    markets.convert(space)

    hosts.read(space)
    storage.read(space)
    leases = Leases(space)
    networks.read(space, leases)
    routers.read(space, leases)

    users = Vms(space, leases)
    users.convert()

    routers.store(space, users.routers)
    leases.store()
    networks.store(space)
    storage.store(space, users.images)
    hosts.store(space)
    quotas.convert(space)
    zone.finish(space)
