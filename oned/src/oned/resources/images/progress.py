"""Shows an image's open order, with the progress that the leader has seen."""

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, Where, integer
from oned.model.common import verbs
from oned.model.observed import Progress
from oned.model.pools import xml
from oned.model.tables import orders
from oned.resources.images.model import Image


def register(registry: Registry) -> None:
    """Register the API method ``one.image.orders``."""
    registry.read(
        "one.image.orders",
        _orders,
        integer("id"),
        where=Where.LEADER,
        rights=verbs.needed(Right.USE, Image.KIND),
        summary="The open order of an image and its progress, as XML (not in OpenNebula)",
    )


def _orders(call: Call, oid: int) -> str:
    """Return the image's pending host action and its progress as XML; no entry if it has none."""
    call.load_authorized(Image, oid, Right.USE, lock=False)
    row = orders.load(call.reader, Image.KIND.root, oid)
    if row is None:
        return "<ORDERS></ORDERS>"
    progress = call.reader.observed.orders.get(row.order["id"], Progress())
    fields = {
        "ID": row.order["id"],
        "ACTION": row.order["work"]["action"],
        "HOST": row.target.host,
        "SINCE": row.since,
        "ATTEMPTS": progress.attempts,
        "OUTPUT": xml.printable(progress.output) if progress.attempts else "Queued",
    }
    return f"<ORDERS>{xml.record('ORDER', fields)}</ORDERS>"
