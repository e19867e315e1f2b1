"""Builds orders: units of work for a host, sent once the log entry that stores them is applied."""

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
    """Return a new order for ``target`` to do ``work`` on ``subject``. The caller stores it.

    Its sequence number is allocated in the draft. ``created`` is the object's creation time, needed
    because a restored database reuses IDs.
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
