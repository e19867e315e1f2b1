"""The base class and the shared fields of the console's forms about VMs."""

from collections.abc import Callable, Mapping
from functools import cached_property

from lxml import etree

from oned.api.shown_parts import Owner
from oned.console.forms.base import Form
from oned.console.forms.fields import Field, Option, declared, options_of
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.console.views.base import Json
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.calls.failures import action_error
from oned.resources import datastores, images
from oned.resources.vms import attributes, lifecycle
from oned.resources.vms.model import Vm
from oned.template import Template, Vector

_SIZES = {
    "VCPU": ("vCPUs", "The processors that the guest sees"),
    "CPU": ("CPU share", "Cores reserved on the host, such as 0.5"),
    "MEMORY": ("Memory", ""),
}
SIZES = tuple(_SIZES)
_REASONS_SHOWN = 5
DATASTORE_FAULTS = {"error": "has an error", "disabled": "disabled"}
"""The detail of an option, by the state of a datastore that should not be proposed."""
_USABLE = (images.State.READY, images.State.USED)


class VmForm(Form):
    """A form about the VM ``id``."""

    @cached_property
    def vm(self) -> Vm:
        """The form's VM, as it is stored. Raises ``Failure`` unless the user may use it.

        Its encrypted attributes are not masked, so do not show them.
        """
        return self.viewer.call().load_authorized(Vm, self.id, Right.USE, lock=False)

    def owners(self) -> list[Owner]:
        return [("vm", self.id)]

    def device(self, name: str, *others: str) -> Vector:
        """Return the VM's disk or NIC that the form is about, whose ID is ``self.item``.

        ``name`` is "DISK" or "NIC". ``others`` are further vector attributes to search, such as
        "NIC_ALIAS". Raises ``Failure`` if the VM has no such device.
        """
        for device in (vector for kind in (name, *others) for vector in self.vm.spec.vectors(kind)):
            if device.get(f"{name}_ID") == str(self.item):
                return device
        raise action_error(f"The VM has no {name.replace('DISK', 'disk')} {self.item}")

    def may(self, operation: str) -> bool:
        """Return True if the user may run this operation on the VM, ignoring locks.

        VM_*_OPERATIONS determines the right that the operation needs.
        """
        call = self.viewer.call()
        needed = access.needs(lifecycle.right(call, operation), self.vm, Vm.KIND, lock=False)
        return call.may(needed)


def size_field(name: str, default: str, section: str = "") -> Field:
    """Build the required field for a VM's VCPU, CPU or MEMORY."""
    label, hint = _SIZES[name]
    kind = declared(attributes.VM, name)
    return Field(name, label, kind, default, hint, is_required=True, section=section)


def as_vector(name: str, items: Mapping[str, str]) -> str:
    """Return template text with a single vector attribute, ``name = [items]``."""
    template = Template()
    template.add(name, Vector(items))
    return template.to_text()


def disk_name(disk: Mapping[str, str]) -> str:
    """Return a disk's target and image for display, such as "vda (ubuntu)" or "vdb (volatile)"."""
    return f"{disk['TARGET']} ({disk.get('IMAGE') or 'volatile'})"


def exclusions(placement: Json) -> str:
    """Return a text that says why hosts cannot take a VM.

    ``placement`` is the scheduler's dry run, as ``views.vms.placement`` returns it. If it excludes
    no host, its notes are returned instead.
    """
    reasons = []
    for exclusion in placement["excluded"]:
        first = exclusion["hosts"][0]["name"]
        others = exclusion["count"] - 1
        reasons.append(f"{first}{f' and {others} more' if others else ''}: {exclusion['reason']}.")
    if more := reasons[_REASONS_SHOWN:]:
        reasons[_REASONS_SHOWN:] = [f"Other hosts have {len(more)} other reasons."]
    return " ".join(reasons or [f"{note.rstrip('.')}." for note in placement["notes"]])


def waiting_notes(placement: Json) -> list[str]:
    """Return a note with the reasons if the scheduler's dry run found no host for a new VM."""
    if placement["best"] is not None:
        return []
    return [f"No host can take this VM now, so it would wait. {exclusions(placement)}"]


def network_options(viewer: Viewer) -> list[Option]:
    """Return options for the networks that the user may see, with the full ones last."""

    def room(network: etree._Element) -> str:
        """Describe a network's first address and its number of free ones, or return "full"."""
        row = summaries.network_row(network)
        free = row["size"] - (row["used"] or 0)
        return "full" if free <= 0 else ", ".join(filter(None, (row["first"], f"{free:.6g} free")))

    options = options_of(viewer, "one.vnpool.info", detail=room)
    options.sort(key=lambda option: option.detail == "full")
    return options


def image_options(viewer: Viewer, *wanted: images.Type) -> list[Option]:
    """Return options for the visible READY or USED images of these types, with their sizes."""
    return options_of(
        viewer,
        "one.imagepool.info",
        only={"TYPE": wanted, "STATE": _USABLE},
        is_stored=True,
        detail=lambda image: wording.size(int(image.findtext("SIZE") or 0)),
    )


def iso_field(viewer: Viewer, supplies: tuple[str, ...] = ()) -> Field:
    """Build the required field that selects one of the user's usable CD-ROM images."""
    options = image_options(viewer, images.Type.CDROM)
    hint = "" if options else "Upload an ISO first."
    return Field(
        "IMAGE_ID", "ISO image", hint=hint, is_required=True, options=options, supplies=supplies
    )


def datastore_options(
    viewer: Viewer,
    wanted: datastores.Type,
    detail: Callable[[etree._Element], str] = lambda _store: "",
) -> list[Option]:
    """Return options for the visible datastores of a type, with those that have a detail first.

    Those that are disabled or have an error say so instead, and come last.
    """
    options = options_of(
        viewer,
        "one.datastorepool.info",
        only={"TYPE": [wanted]},
        is_stored=True,
        detail=lambda store: (
            DATASTORE_FAULTS.get(summaries.datastore_row(store)["state"]) or detail(store)
        ),
    )
    options.sort(key=lambda option: (option.detail in DATASTORE_FAULTS.values(), not option.detail))
    return options


def backup_datastore(viewer: Viewer, default: str = "") -> Field:
    """Build the field that selects a backup datastore. An unlisted ``default`` is ignored."""
    options = datastore_options(viewer, datastores.Type.BACKUP_DS)
    if default not in {option.value for option in options}:
        default = ""
    return Field(
        "DATASTORE_ID",
        "Backup datastore",
        hint="" if options else "An administrator can add one on the Datastores page.",
        default=default,
        is_required=True,
        options=options,
        supplies=("SCHED_ACTION/ARGS",),
    )
