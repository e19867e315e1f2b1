"""Lets a restore work on a database that is not converted yet.

Its precautions are part of the rebuilt zone's first change, so they precede its conversion.
"""

from oned.base.errors import StorageError
from oned.conversion import runs
from oned.conversion.history import Level
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.draft import Draft
from oned.model.tables import levels, orders
from oned.model.tables.entry import Reader
from oned.model.tables.orders import OpenOrder
from oned.resources.vms.model import Vm


def prepare(draft: Draft) -> None:
    """Add to ``draft`` the operations of VMs with open orders, which tell what is to be held."""
    reader = draft.call.reader
    if levels.of(reader) < Level.OPERATIONS or PROGRESS.get(reader, "vm-placements"):
        for order in (OpenOrder.parse(row.body) for row in draft.find(orders.ROWS)):
            if order.kind == Vm.KIND.root:
                runs.add_rows(draft, order.oid)


def check_primary(reader: Reader) -> None:
    """Raise ``StorageError`` if a zone's log is too old for a standby to follow it."""
    if (level := levels.of(reader)) < Level.SAFEGUARDS:
        raise StorageError(f"a standby cannot follow a primary of zone level {level}: upgrade it")
