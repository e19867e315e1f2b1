"""Accounting and showback (monthly costs), from ``ledger`` and ``spans`` of ``vms.history``.

That *ledger* has a row for each history record of a VM: a period with one host, owner and size.
Bills are not stored. They follow from the spans and the history of prices whenever they are read.

- ``tracking``: updates the ledger and the stays with every write of a VM. Begin here.
- ``holdings``: does the same for storage and addresses.
- ``prices``: the history of prices.
- ``migrations``: derives all this for objects that are already stored.
- ``selection``: finds the usage of a period that a caller may see.
- ``records``: renders accounting records.
- ``months``: says which months have bills, and on which terms.
- ``bills``: computes the bills of a month, and ``showback`` serves them.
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
