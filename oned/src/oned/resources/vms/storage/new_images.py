"""Creates the persistent images that a new VM asks for, in the transaction that creates the VM."""

from collections.abc import Mapping

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.resources.datastores import Datastore
from oned.resources.images import Image, creation
from oned.resources.vms.attributes.storage import NEW_IMAGE_DS
from oned.resources.vms.model import Vm
from oned.template import Template

_OF_IMAGE = ("TYPE", "SIZE", "FORMAT", "FS")
_SUFFIX = 6


def free_name(call: Call, owner: str, disk_id: str) -> str:
    """Return a name for a new image: ``<owner>-disk-<disk_id>``, shortened if necessary.

    ``owner`` is the name of a VM or template. A random suffix is added if the caller already has an
    image of that name, which an earlier VM or template may have left.
    """
    name = f"{owner}-disk-{disk_id}"[-NAME_LENGTH_MAX + _SUFFIX + 1 :]
    is_free = objects.named(call.reader, Image.KIND, name, call.caller.uid) is None
    return name if is_free else f"{name}-{call.fresh[:_SUFFIX]}"


def create_empty(draft: Draft, vm: Vm, disk: Mapping[str, str]) -> dict[str, str]:
    """Create the image that a DISK with NEW_IMAGE_DS asks for, and return a DISK that names it."""
    if "IMAGE_ID" in disk or "IMAGE" in disk:
        raise internal_error(f"Set either {NEW_IMAGE_DS} or an image", attribute=NEW_IMAGE_DS)
    with checks.about(NEW_IMAGE_DS):
        datastore = draft.edit(Datastore, int(disk[NEW_IMAGE_DS]))
    # One call may create several VMs with the same name.
    name = free_name(draft.call, f"{vm.name.removesuffix(f'-{vm.oid}')}-{vm.oid}", disk["DISK_ID"])
    default_format = datastore.backend.only_format or datastore.template.get("DRIVER") or "qcow2"
    items = {key: disk[key] for key in (*_OF_IMAGE, "DEV_PREFIX") if key in disk}
    template = Template()
    for key, value in {"NAME": name, "TYPE": "OS", "FORMAT": default_format, **items}.items():
        template.add(key, value)
    template.add("PERSISTENT", "YES")
    image = creation.allocate(draft, template, datastore.oid, check_space=True)
    return checks.given(disk, without=(NEW_IMAGE_DS, *_OF_IMAGE)) | {"IMAGE_ID": str(image.oid)}
