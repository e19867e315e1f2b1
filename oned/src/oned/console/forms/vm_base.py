"""What the forms of a VM share."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from lxml import etree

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
_USABLE = {str(it.value) for it in (images.State.READY, images.State.USED)}


class VmForm(Form):
    """A form about the VM ``id``."""

    @cached_property
    def vm(self) -> Vm:
        """The VM as it is stored. Its encrypted attributes must not be shown."""
        return self.viewer.call().load_authorized(Vm, self.id, Right.USE, lock=False)

    def device(self, name: str, *others: str) -> Vector:
        """Return the disk or NIC ``item``, from the vectors of these names."""
        for each in (it for kind in (name, *others) for it in self.vm.spec.vectors(kind)):
            if each.get(f"{name}_ID") == str(self.item):
                return each
        raise action_error(f"The VM has no {name.replace('DISK', 'disk')} {self.item}")

    def may(self, operation: str) -> bool:
        """Whether the user has the right for one of VM_*_OPERATIONS, locks aside."""
        call = self.viewer.call()
        needed = access.needs(lifecycle.right(call, operation), self.vm, Vm.KIND, lock=False)
        return call.may(needed)


def size_field(name: str, default: str, section: str = "") -> Field:
    label, hint = _SIZES[name]
    kind = declared(attributes.VM, name)
    return Field(name, label, kind, default, hint, is_required=True, section=section)


def as_vector(name: str, items: Mapping[str, str]) -> str:
    """Render a template with one vector."""
    template = Template()
    template.add(name, Vector(items))
    return template.to_text()


def disk_name(disk: Mapping[str, str]) -> str:
    return f"{disk['TARGET']} ({disk.get('IMAGE') or 'volatile'})"


def exclusions(placement: Json) -> str:
    """Say why the hosts that the user may know of cannot take a VM."""
    reasons = []
    for each in placement["excluded"]:
        first = each["hosts"][0]["name"]
        others = each["count"] - 1
        reasons.append(f"{first}{f' and {others} more' if others else ''}: {each['reason']}.")
    if more := reasons[_REASONS_SHOWN:]:
        reasons[_REASONS_SHOWN:] = [f"Other hosts have {len(more)} other reasons."]
    return " ".join(reasons or [f"{note.rstrip('.')}." for note in placement["notes"]])


def network_options(viewer: Viewer) -> list[Option]:
    """Those with free addresses come first."""

    def room(network: etree._Element) -> str:
        row = summaries.network_row(network)
        free = row["size"] - (row["used"] or 0)
        return "full" if free <= 0 else ", ".join(filter(None, (row["first"], f"{free:.6g} free")))

    options = options_of(viewer, "one.vnpool.info", detail=room)
    options.sort(key=lambda it: it.detail == "full")
    return options


def image_options(viewer: Viewer, *wanted: images.Type) -> list[Option]:
    codes = {str(it.value) for it in wanted}
    return options_of(
        viewer,
        "one.imagepool.info",
        keep=lambda it: it.findtext("TYPE") in codes and it.findtext("STATE") in _USABLE,
        detail=lambda it: wording.size(int(it.findtext("SIZE") or 0)),
    )


def iso_field(viewer: Viewer, supplies: tuple[str, ...] = ()) -> Field:
    options = image_options(viewer, images.Type.CDROM)
    hint = "" if options else "Upload an ISO first."
    return Field(
        "IMAGE_ID", "ISO image", hint=hint, is_required=True, options=options, supplies=supplies
    )


def backup_datastore(viewer: Viewer, default: str = "") -> Field:
    code = str(datastores.Type.BACKUP_DS.value)
    options = options_of(
        viewer, "one.datastorepool.info", keep=lambda it: it.findtext("TYPE") == code
    )
    if default not in {it.value for it in options}:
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
