"""Ceph's own exports on a simulated host, where they are like any other backup."""

from collections.abc import Sequence

from oned.agent.storage.ceph.facet import Converter
from oned.agent.system import Lock
from proof.sim.cloud.facets import backups
from proof.sim.cloud.system import SimSystem


def facet(system: SimSystem) -> Converter:
    async def convert(exports: Sequence[str], path: str, lock: Lock) -> None:
        await backups.facet(system).flatten(exports, path, "qcow2", lock)

    return convert
