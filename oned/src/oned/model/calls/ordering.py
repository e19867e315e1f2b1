"""Builds orders, which hosts get once the entry that stores them is applied."""

from __future__ import annotations

from oned.agent.protocol import Order, Work
from oned.model.calls.draft import Draft
from oned.model.pools.objects import PoolObject
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder, Target


def build(
    draft: Draft,
    subject: PoolObject,
    target: Target,
    work: Work,
    *,
    created: int,
    timeout_seconds: int,
    purpose: str,
) -> OpenOrder:
    """Number a new order.

    ``created`` is the object's creation time, needed because a restored database reuses ids.
    """
    kind = subject.KIND.root
    sequence = draft.new_id(orders.TABLE)
    order = Order(
        id=f"{sequence}-{draft.call.fresh[-12:]}",
        subject=f"{orders.name(kind, subject.oid)}-{created}",
        sequence=sequence,
        timeout_seconds=timeout_seconds,
        work=work,
    )
    return OpenOrder(kind, subject.oid, target, draft.call.now, order, purpose)
