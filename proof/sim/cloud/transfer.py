"""libvirt's peer-to-peer live migration between two simulated hosts."""

import asyncio
from contextlib import suppress

from oned.agent.errors import Failed
from oned.agent.facets.migrations import ARRIVED, IN_TRANSIT, Transfer
from proof.sim.cloud.domain import Domain, Migration
from proof.sim.cloud.hypervisor import Hypervisor

PHASE_SECONDS = 0.03


class LiveTransfer:
    """One run of ``virsh migrate --suspend``. Each phase begins at a boundary of the sweep."""

    def __init__(self, source: Hypervisor, transfer: Transfer) -> None:
        self._source, self._target = source, source.peer(transfer.host)
        self._target.require_libvirt()
        self._transfer, self._job = transfer, Migration()
        self._domain = source.domain(transfer.uuid)
        xml = self._domain.xml
        for old, new in transfer.directories.items():
            xml = xml.replace(f"{old}/", f"{new}/")
        self._copy = Domain(xml, self._target.files)

    async def run(self) -> None:
        source, boots = self._source, self._source.boots
        self._target.add(self._copy, IN_TRANSIT)
        self._domain.migration = self._job
        try:
            await self._precopy()
            await self._switch()
        except Failed:
            self._roll_back()
            raise
        finally:
            self._domain.migration = None
        source.observer.step(source, "leave virsh migrate")
        await asyncio.sleep(PHASE_SECONDS)
        if source.boots == boots:
            with suppress(Failed):
                source.files.rename(self._transfer.marker, self._transfer.receipt)

    async def _precopy(self) -> None:
        source = self._source
        source.observer.step(source, "copy the memory")
        while True:
            await asyncio.sleep(source.health.copy_seconds)
            self._check()
            source.run_guest(self._domain)
            if source.reaches(self._target):
                self._job.passes += 1
                if not source.health.guests_are_busy:
                    return

    async def _switch(self) -> None:
        domain, copy = self._domain, self._copy
        self._source.halt(domain.uuid, IN_TRANSIT)
        domain.has_locks = False
        await self._phase("send the last pass")
        copy.counter = domain.counter
        for device in self._transfer.devices:
            copy.disks[device].content = copy.disks[device].synced = domain.disks[device].content
        self._target.halt(copy.uuid, ARRIVED)
        await self._phase("confirm the migration")
        self._source.stop(domain)

    async def _phase(self, what: str) -> None:
        self._source.observer.step(self._source, what)
        await asyncio.sleep(PHASE_SECONDS)
        self._check()
        if not self._source.reaches(self._target):
            raise Failed("Lost connection to destination host")

    def _check(self) -> None:
        if self._job.is_aborted:
            raise Failed("operation aborted: migration out: canceled by client")
        for host, domain in ((self._source, self._domain), (self._target, self._copy)):
            if not host.has(domain) or host.health.libvirt_is_down:
                raise Failed(f"operation failed: migration out: {host.name} closed the connection")

    def _roll_back(self) -> None:
        """A target that is not told keeps its copy; a source without libvirt stays paused."""
        source, target = self._source, self._target
        if source.health.libvirt_is_down:
            return
        if source.reaches(target) and not target.health.libvirt_is_down:
            if not target.is_running(self._copy):
                target.stop(self._copy)
        if source.has(self._domain) and not source.is_running(self._domain):
            source.resume(self._domain.uuid)
