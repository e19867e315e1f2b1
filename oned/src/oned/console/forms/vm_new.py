"""Shared parts of the forms that create a VM or NIC: an empty disk, and the security group."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from oned.console.forms.base import Form
from oned.console.forms.fields import Field, Option, Refused, declared, options_of
from oned.console.forms.images import datastore_field
from oned.console.viewer import Viewer
from oned.resources.networks import filtering
from oned.resources.vms import attributes
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.attributes.storage import NEW_IMAGE_DS
from oned.template import Vector

NO_NETWORK = Option("none", "No network")
SCREEN = Vector({"TYPE": "VNC"})
TABLET = Vector({"TYPE": "tablet", "BUS": "usb"})
"""A tablet input device, without which the guest's pointer drifts away from the browser's."""

_DISK_MB = "20480"
_GROUP = "SECURITY_GROUP"
_NEW_GROUP = "new"
"""The option that makes the page open the form for a new security group."""


def disk_fields(viewer: Viewer, vector: str, *, is_required: bool) -> Iterator[Field]:
    """Yield the fields for a new, empty disk's size and datastore.

    ``vector`` is the disk's place in the VM's template, such as ``DISK[1]``, so that the API's
    errors about it appear at these fields.
    """
    hint = "It becomes a persistent image, which stays when the VM is terminated."
    yield Field(
        "NEW_DISK",
        "Disk size" if is_required else "New disk",
        declared(attributes.DISK, "SIZE"),
        _DISK_MB if is_required else "",
        hint if is_required else f"Optional: a disk to install the system on. {hint}",
        is_required=is_required,
        supplies=(f"{vector}/SIZE",),
        section="Disk",
    )
    supplies = f"{vector}/{NEW_IMAGE_DS}", f"{vector}/DATASTORE_ID"
    store = datastore_field(viewer)
    yield replace(store, is_required=is_required, supplies=supplies, section="Disk")


def new_disk(form: Form) -> Vector:
    """Return the DISK vector for the form's empty disk. Raise ``Refused`` without a datastore."""
    if not form.values["DATASTORE_ID"]:
        raise Refused("DATASTORE_ID", "Choose a datastore for the new disk")
    return Vector({NEW_IMAGE_DS: str(form.number("DATASTORE_ID")), "SIZE": form.values["NEW_DISK"]})


def group_field(viewer: Viewer, usual: str, proposed: Option | None = None) -> Field:
    """Build the field that selects the NICs' security group.

    ``usual`` labels the empty answer, which is the default unless another option is ``proposed``.
    """
    options = options_of(viewer, "one.secgrouppool.info", is_stored=True)
    options[:0] = Option("", usual), Option(_NEW_GROUP, "A new group, such as SSH only…")
    if proposed:
        options.insert(0, proposed)
    return Field(
        _GROUP,
        "Security group",
        default=proposed.value if proposed else "",
        hint="A group chosen here replaces all others from the start.",
        options=options,
        supplies=tuple(
            f"{nic}/{item}"
            for nic in ("NIC", *(f"NIC[{index}]" for index in range(attributes.NICS_MAX)))
            for item in (filtering.GROUPS, INHERITED)
        ),
        section="Network",
    )


def with_group(form: Form, nic: Mapping[str, str]) -> Vector:
    """Return a copy of the NIC in which the chosen security group, if any, replaces all others.

    That includes its network's groups. Raises ``Refused`` if "a new group" is still selected.
    """
    if form.values[_GROUP] == _NEW_GROUP:
        raise Refused(_GROUP, "Add the new group first, or choose another")
    if not form.values[_GROUP]:
        return Vector(nic)
    return Vector({**nic, filtering.GROUPS: str(form.number(_GROUP)), INHERITED: NONE})
