"""Live-migrates a domain to another host. Once begun, that needs no leader."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from oned.agent import storage
from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.execution import journal
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.execution.progress import Meter
from oned.agent.facets.migrations import IN_TRANSIT, MIGRATIONS, Peer, Transfer
from oned.agent.guests import machines
from oned.agent.migration import convergence
from oned.agent.migration.handover import Handover
from oned.agent.protocol.migration import Send
from oned.agent.system import Lock
from oned.agent.timeout_factors import FACTORS


class DomainMove:
    def __init__(self, attempt: Attempt, work: Send) -> None:
        self._attempt = attempt
        self._work = work
        self._libvirt = attempt.system.facet(MIGRATIONS)
        self._uuid = work["machine"]["uuid"]
        self._host = work["target"]["host"]
        self._handover = Handover(attempt, work)
        self._stays_paused = False

    async def run(self) -> None:
        """Live-migrate the domain, after aborting any earlier migration of it that still runs.

        On success, this records the handover, and tries to resume the guest on the target unless
        its volumes must change hosts first. Call ``settle`` afterwards, even after an error, to
        clean up and learn where the VM is.
        """
        for volume in storage.volumes(self._attempt, self._work["machine"]):
            self._stays_paused |= await volume.moves_while_paused()
        await self._attempt.say(f"Connecting to {self._host}")
        lock = await self._stop_earlier_transfer()
        try:
            async with self._libvirt.connect(self._host) as peer:
                await self._handover.begin()
                await self._transfer(peer, lock)
        finally:
            lock.release()

    async def settle(self) -> bool:
        """Clean up after the migration, and return True if the VM has moved.

        After a handover, destroy any domain left here and release the volumes. Otherwise abort the
        migration, and resume the guest if the migration paused it.
        """
        attempt = self._attempt
        (await self._stop_earlier_transfer()).release()
        if await self._handover.is_committed():
            await machines.destroy(attempt, {"action": "destroy", "machine": self._work["machine"]})
            await storage.deactivate(attempt, self._work["machine"])
            return True
        while await self._libvirt.progress(self._uuid):
            await self._abort_and_pause()
        is_here = await machines.is_running(attempt.system, self._work["machine"])
        if is_here and await self._libvirt.state(self._uuid) == IN_TRANSIT:
            await attempt.check()
            await attempt.system.resume_domain(self._uuid, IN_TRANSIT)
        return False

    async def _transfer(self, peer: Peer, lock: Lock) -> None:
        """Run libvirt's migration, report its progress, and record the handover once the guest has
        moved.

        Then try to resume the guest through ``peer``, the connection to the target, unless its
        volumes must change hosts first. If the migration stalls, times out or is cancelled by a
        later order, abort it and raise the error.
        """
        files = self._handover.marker, self._handover.receipt
        mirrors = self._work["mirrors"]
        old, new = self._work["machine"]["directory"], self._work["target"]["path"]
        transfer = Transfer(
            *(self._uuid, self._host, list(mirrors), self._work["port"], *files),
            directories={} if old == new else {old: new},
            address=self._work.get("address", ""),
            bases={
                device: disk["source"]["path"]
                for device, disk in mirrors.items()
                if disk["source"] and disk.get("kind") == "thin"
            },
        )
        sending = asyncio.ensure_future(self._libvirt.migrate(transfer, lock))
        resuming = asyncio.ensure_future(self._resume_target(peer, sending))
        try:
            try:
                await self._attempt.interruptible(self._watch(sending))
            except AgentError:
                while not sending.done():
                    await self._abort()
                    await asyncio.wait([sending], timeout=convergence.POLL_SECONDS)
                await resuming
                raise
            await resuming
            await sending
        finally:
            sending.cancel()
            resuming.cancel()
            await asyncio.gather(sending, resuming, return_exceptions=True)

    async def _watch(self, sending: asyncio.Future[None]) -> None:
        """Report progress until the migration task ``sending`` ends.

        Raise ``Failed`` if it stalls or cannot converge. Progress of the disks, which are copied
        before the memory, restarts the order's timeout.
        """
        seconds = self._attempt.order["timeout_seconds"]
        judge = convergence.Convergence(clock(), seconds, FACTORS["libvirt"])
        disks = Meter(self._attempt.restart_timeout)
        while not (await asyncio.wait([sending], timeout=convergence.POLL_SECONDS))[0]:
            progress = None
            with suppress(Unavailable):
                progress = await self._libvirt.progress(self._uuid)
            if progress and progress.total:
                if self._work["mirrors"] and not progress.passes:
                    line = f"{convergence.describe(disks.update(progress))}, then the memory"
                else:
                    line = convergence.describe(progress)
                await self._attempt.say(f"Migrating to {self._host}: {line}")
            judge.check(progress, clock())

    async def _resume_target(self, peer: Peer, sending: asyncio.Future[None]) -> None:
        """Once the guest has moved, record the handover, and resume the guest on the target through
        ``peer``.

        This waits until the migration task ``sending`` ends or the local QEMU exits, and does
        nothing if the guest has not moved. ``Failed`` and ``Unavailable`` are ignored. After such
        an error, or if the VM's volumes must change hosts first, the guest stays paused until the
        target host's action ``adopt`` resumes it.
        """
        exiting = asyncio.ensure_future(self._libvirt.wait_until_exited(self._uuid))
        try:
            await asyncio.wait([sending, exiting], return_when=asyncio.FIRST_COMPLETED)
        finally:
            exiting.cancel()
        with suppress(Failed, Unavailable):
            if not sending.done():
                exiting.result()
                # A guest that crashed or shut down has exited too.
                has_moved = await peer.has_arrived(self._uuid)
            else:
                sending.result()  # After an error the guest may have run here: the copy is stale.
                system = self._attempt.system
                machine = self._work["machine"]
                has_moved = not await machines.is_running(system, machine)
            if has_moved:
                await self._handover.commit()
                if not self._stays_paused:
                    await peer.resume(self._uuid)

    async def _stop_earlier_transfer(self) -> Lock:
        """Abort any transfer of the VM that still runs, then take and return the transfer lock.

        A transfer keeps that lock even when its agent is killed.
        """
        system = self._attempt.system
        path = journal.lock_path(system, f"{self._attempt.order['subject']}.transfer")
        while (lock := await system.try_lock(path)) is None:
            await self._abort_and_pause()
        return lock

    async def _abort_and_pause(self) -> None:
        """Request an abort and sleep briefly. Raise ``Unavailable`` after the order's timeout."""
        await self._attempt.check()
        await self._abort()
        if self._attempt.is_overdue:
            raise Unavailable("libvirt has not finished aborting the migration")
        await self._attempt.pause(POLL_SECONDS)

    async def _abort(self) -> None:
        """Ask libvirt to abort the migration, and ignore a failure."""
        await self._attempt.say("Aborting the migration")
        with suppress(Failed, Unavailable):
            await self._libvirt.abort(self._uuid)
