"""Accounting and showback (monthly costs), from ``oned.resources.vms.history.ledger``.

That *ledger* has a row for each history record of a VM: a period with one host, owner and size.

- ``tracking``: updates the ledger with every write of a VM. Begin here.
- ``records``: finds the records of a period.
- ``showback``: computes their cost by month.
"""

from oned.model.calls.registry import Registry
from oned.resources.usage.accounting import (
    records,
    showback,
    tracking,  # noqa: F401 (registers its reaction to every write of a VM)
)


def register(registry: Registry) -> None:
    """Register the API methods for accounting records and showback."""
    records.register(registry)
    showback.register(registry)
