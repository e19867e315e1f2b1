"""Images whose file comes from the client.

An upload takes two orders. The first waits for the data in a staging file, while quotas count the
file's length. The second imports it if quotas allow the disk's size, and deletes the staging file.
"""

from oned.agent.protocol import Import, Origin, Reading
from oned.agent.protocol.uploads import AwaitUpload
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common import usage
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder
from oned.resources.datastores import Datastore, space
from oned.resources.images import attributes
from oned.resources.images.model import Image

IDLE_SECONDS = 900
"""An upload is abandoned if no data arrives for this long."""

UNCHECKED = "no capacity check"
"""The purpose of the first order, if an administrator has asked for that."""


def wait(call: Call, datastore: Datastore, oid: int, length: int, reading: Reading) -> AwaitUpload:
    """Build the host action that waits for ``length`` uploaded bytes in a new staging file."""
    return AwaitUpload(
        action="await-upload",
        staged=f"{datastore.base_path}/upload-{oid}-{call.fresh[:16]}",
        length=length,
        idle_seconds=IDLE_SECONDS,
        reading=reading,
    )


def is_waiting(row: OpenOrder | None) -> bool:
    """Return True if ``row`` is an order that waits for an upload's data."""
    return row is not None and row.order["work"]["action"] == "await-upload"


def waiting_order(call: Call, image: Image) -> OpenOrder | None:
    """Return the image's order if it waits for an upload's data, else None."""
    row = orders.load(call.reader, Image.KIND.root, image.oid) if image.is_locked else None
    return row if is_waiting(row) else None


def authorize(call: Call, oid: int) -> OpenOrder | None:
    """Require MANAGE on an image, and return the order that waits for its data, or None."""
    return waiting_order(call, call.load_authorized(Image, oid, Right.MANAGE))


def staged(row: OpenOrder | None) -> str:
    """The staging file that an order may have left, or an empty string."""
    return str(row.order["work"].get("staged", "")) if row else ""


def admit(draft: Draft, image: Image, row: OpenOrder, size_mb: int) -> Import:
    """Set an uploaded image's size to ``size_mb``, and return the host action that imports it.

    The difference in size is charged to the owner's quotas. ``row`` is the order that waited for
    the data.

    Raises:
        Failure: the disk exceeds the maximum size, a quota or the free space. Nothing is changed
            then.
    """
    call = draft.call
    datastore = call.view(Datastore, image.datastore_id)
    attributes.check_size(size_mb)
    is_checked = row.purpose != UNCHECKED and space.is_checked(call, datastore)
    if is_checked and datastore.total_mb and size_mb - image.size > datastore.available_mb:
        raise action_error("Not enough space in datastore")
    resize(draft, image, max(size_mb, 1))
    reading: Reading = row.order["work"]["reading"].copy()
    del reading["checksums"]  # The first order has verified them.
    origin = Origin(
        path=staged(row), safe_dirs=[], restricted_dirs=[], is_upload=True, reading=reading
    )
    return Import(action="import", path=image.source, origin=origin, size_mb=image.size)


def resize(draft: Draft, image: Image, size_mb: int) -> None:
    """Set an image's size, and charge or refund the difference. Refuse an exceeded quota."""
    growth: usage.Usage = {("DATASTORE", str(image.datastore_id), "SIZE"): size_mb - image.size}
    usage.charge(draft, image.uid, image.gid, growth)
    image.size = size_mb
