"""Tells the storage host where a new image's file is, and how to read it."""

from oned.agent.protocol import LOOPBACK, PRIVATE, Origin, Reading
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.datastores import Datastore
from oned.resources.datastores.attributes import ADDRESSES, BANDWIDTH, directories
from oned.resources.images.attributes import CHECKSUMS, MEMBER
from oned.resources.images.model import Image


def origin(call: Call, datastore: Datastore, image: Image, *, is_app: bool) -> Origin:
    """Build the ``Origin`` from which a storage host imports a new image.

    It has the image's PATH, the options for reading it, and the directories and addresses that the
    datastore allows. An administrator's own URL may lead to any private or loopback
    address. That of an app is the marketplace's choice, so it may not lead to private ones.
    """
    addresses = ADDRESSES.read(datastore.template.get("SAFE_ADDRESSES"), ())
    if call.caller.is_admin:
        addresses = (*addresses, *LOOPBACK, *(() if is_app else PRIVATE))
    source = Origin(
        path=image.path,
        safe_dirs=directories(datastore.template.get("SAFE_DIRS")),
        restricted_dirs=directories(datastore.template.get("RESTRICTED_DIRS")),
        safe_addresses=list(addresses),
    )
    if reading := _reading(datastore, image):
        source["reading"] = reading
    return source


def _reading(datastore: Datastore, image: Image) -> Reading:
    """Return the options for reading an image's PATH: checksums, unpacking and rate limit."""
    reading = Reading()
    template = image.template
    if not image.path:
        return reading
    for name, kind in CHECKSUMS.items():
        if digest := checks.optional(template, name, kind, ""):
            reading.setdefault("checksums", {})[name.lower()] = digest
    if member := template.get(MEMBER):
        if image.is_file:
            raise internal_error(f"{MEMBER} is for disks. Files are stored without unpacking")
        reading["member"] = member
    if image.is_file:
        reading["verbatim"] = True
    if rate := BANDWIDTH.read(datastore.template.get("LIMIT_TRANSFER_BW"), 0):
        reading["bytes_per_second"] = rate
    return reading
