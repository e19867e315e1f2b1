"""The steps that convert OpenNebula's objects, one module for each topic.

Begin with ``run`` below, which gives their order. Each step takes the import's ``Workspace`` as
``space``, and reports problems to it as findings. An unsupported object is made read-only.

A module's ``convert`` imports its objects in one pass. Objects that depend on the VMs, such as
hosts and images, take two: ``read`` keeps them in memory, and ``store`` writes them afterwards. For
VMs, begin with ``vms`` and ``single_vm``.
"""

from oned.importing.settings import Place
from oned.importing.steps import (
    accounts,
    documents,
    hooks,
    hosts,
    markets,
    networks,
    quotas,
    requirements,
    routers,
    storage,
    zone,
)
from oned.importing.steps.leases import Leases
from oned.importing.steps.vms import Vms
from oned.importing.workspace import Workspace


def run(space: Workspace, version: str, place: Place | None) -> None:
    """Convert all objects into the workspace's database, and record the problems there.

    Objects that VMs refer to are read before the VMs, and stored after them. ``version`` is
    OpenNebula's, and ``place`` is the zone's ID and federation role, if the old oned.conf is known.
    """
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

    vms = Vms(space, leases)
    vms.convert()

    routers.store(space, vms.routers)
    leases.store()
    networks.store(space)
    storage.store(space, vms.images)
    hosts.store(space)
    requirements.check(space)
    quotas.convert(space)
    zone.finish(space)
