"""Accounting and showback, from the rows of ``oned.resources.vms.history.ledger``.

tracking  updates the ledger with every write of a VM
records   finds the records of a period
showback  their cost by month
"""

from oned.model.calls.registry import Registry
from oned.resources.usage.accounting import records, showback


def register(registry: Registry) -> None:
    records.register(registry)
    showback.register(registry)
