"""The details of images and networks in the extended ``one.template.info``, for clients' forms."""

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks, references
from oned.resources import images
from oned.resources.images import Image
from oned.resources.images.disks import image_keys
from oned.resources.networks.model import Network
from oned.resources.vms import attributes
from oned.template import Template, Vector

_ORIGINAL_SIZE = "ORIGINAL_SIZE"
_SHOWN_OF_IMAGE = ("IMAGE", "IMAGE_ID", "IMAGE_STATE", "TYPE", "FORMAT", "DRIVER", _ORIGINAL_SIZE)


def extend(call: Call, shown: Template, uid: int) -> None:
    """Add details of images and networks to the DISK and NIC attributes of ``shown``, in place.

    ``uid`` is the template's owner. The result is only for display, and must not be stored.
    """
    disks = shown.vectors("DISK")
    nics = shown.vectors("NIC")
    for name in ("DISK", "NIC"):
        shown.remove(name)
    for number, disk in enumerate(disks):
        details = _of_image(call, disk, uid)
        shown.add("DISK", Vector({**disk, **details, "DISK_ID": str(number)}))
    for number, nic in enumerate(nics):
        details = _of_network(call, nic) if number < attributes.NICS_MAX else {}
        shown.add("NIC", Vector({**nic, **details}))


def drop_original_sizes(call: Call, extra: Template, uid: int) -> None:
    """Remove ORIGINAL_SIZE from the disks in ``extra`` where it equals the image's size.

    Forms send back the disks of the extended ``info``, and that item is restricted.
    """
    disks = extra.vectors("DISK")
    if len(disks) <= attributes.DISKS_MAX and any(_ORIGINAL_SIZE in it for it in disks):
        extra.remove("DISK")
        for disk in disks:
            shown = _of_image(call, disk, uid).get(_ORIGINAL_SIZE)
            items = {key: it for key, it in disk.items() if (key, it) != (_ORIGINAL_SIZE, shown)}
            extra.add("DISK", Vector(items))


def _of_image(call: Call, disk: Vector, uid: int) -> dict[str, str]:
    """Return the items that describe a DISK's image; {} if it is missing or not accessible."""
    try:
        image = images.find(call, disk, uid)
        call.authorize(needs(Right.USE, image, Image.KIND, lock=False))
    except Failure:
        return {}
    prefix = disk.get("DEV_PREFIX") or image.template.get("DEV_PREFIX")
    described = {key: it for key, it in image_keys(image).items() if key in _SHOWN_OF_IMAGE}
    return checks.given(described | {"DEV_PREFIX": prefix}) | {
        "DATASTORE": image.datastore,
        "DATASTORE_ID": str(image.datastore_id),
        "PERSISTENT": "YES" if image.persistent else "NO",
        "SIZE": disk.get("SIZE") or str(image.size),
    }


def _of_network(call: Call, nic: Vector) -> dict[str, str]:
    """Return the NETWORK_ID item for a NIC; {} if the network is missing or not accessible."""
    try:
        network = call.view(Network, references.find_id(call, Network.KIND, nic, call.caller.uid))
        call.authorize(needs(Right.USE, network, Network.KIND, lock=False))
    except Failure:
        return {}
    return {"NETWORK_ID": str(network.oid)}
