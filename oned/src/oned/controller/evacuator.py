"""Finds new hosts for the VMs of a fenced host."""

import asyncio

import structlog

from oned.base.errors import NotLeader
from oned.controller.lost_vms import LostVms
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.resources.vms.ha import evacuation
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.restarting import Restarts
from oned.transactions.changes import Changes
from oned.transactions.slicing import finish

_log = structlog.get_logger()


class Evacuator:
    def __init__(self, changes: Changes, offers: Offers, tasks: Tasks) -> None:
        self._changes = changes
        self._offers = offers
        self._lost_vms = LostVms(changes, tasks)
        """Separate from the monitor's queue, in which fencing must not wait."""

    async def run(self, host_id: int) -> int:
        """Try once to restart each VM of a fenced host elsewhere, and return how many are stranded.

        A stranded VM should move but cannot; a refusal is written to its SCHED_MESSAGE. Running VMs
        that stay on the host become UNKNOWN.
        """
        stranded = 0
        restarts = Restarts(self._offers, host_id)
        for oid in await finish(self._changes.read(restarts.queue)):
            try:
                await self._move(oid, restarts)
            except Failure as failure:
                stranded += 1
                await self._changes.decide(evacuation.explain, oid, failure.text)
            except NotLeader:
                raise
            except Exception:  # noqa: BLE001  # one VM must not stop the others
                stranded += 1
                _log.exception("a VM is not restarted, and is tried again", vm=oid)
            await asyncio.sleep(0)
        # An offline host has no monitor that would mark the rest as unknown.
        await self._lost_vms.mark(host_id)
        return stranded

    async def _move(self, oid: int, restarts: Restarts) -> None:
        """Recover the VM ``oid`` from its fenced host.

        First does what needs no new host (``evacuation.settle``). That may recreate a VM that
        cannot move, losing its disks' contents, if its HA_POLICY allows. Then, if the policy asks
        for a move, chooses a new host and starts the move. Raises ``Failure`` if the VM should move
        but cannot.
        """
        await self._changes.decide(evacuation.settle, oid)
        if self._changes.read(evacuation.is_due, oid):
            host = await finish(self._changes.read(restarts.plan, oid))
            await self._changes.decide(evacuation.carry_out, oid, host)
