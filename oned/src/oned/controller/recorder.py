"""Commits the results of orders. Results for VMs that arrive together share a log entry.

Committing an order's result *closes* it.
"""

from oned.agent.protocol import Result
from oned.controller.batcher import Batcher
from oned.controller.tasks import Tasks
from oned.model.tables.orders import OpenOrder
from oned.resources.reactions import results
from oned.resources.vms.model import Vm
from oned.transactions.changes import Changes

BATCH = 16
GATHER_SECONDS = 0.05
"""The longest that a VM's result waits for those of other open orders."""


class Recorder:
    """Commits results during one term."""

    def __init__(self, changes: Changes, tasks: Tasks) -> None:
        self._changes = changes
        self._of_vms = Batcher(
            changes, tasks, results.finish_all, most=BATCH, seconds=GATHER_SECONDS
        )

    async def record(self, row: OpenOrder, result: Result, open_orders: int = 1) -> None:
        """Commit an order's result, which closes the order.

        ``open_orders`` counts this one too. The only open order's result is not delayed.
        """
        if row.kind == Vm.KIND.root:
            await self._of_vms.commit([(row, result)], expected=open_orders)
        else:
            await self._changes.decide(results.finish, row, result)
