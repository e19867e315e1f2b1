"""Console forms that create a VM template from a few answers, or edit one as text."""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import EVERYTHING, Field, options_of
from oned.console.forms.vm_new import SCREEN, TABLET
from oned.console.views.objects import template_of
from oned.resources.images import Type
from oned.resources.vms.attributes import SINGLES
from oned.template import Vector, types

_REPLACE = 0
_DISKS = (Type.OS, Type.CDROM, Type.DATABLOCK)
_CONTEXT = Vector({"NETWORK": "YES", "SSH_PUBLIC_KEY": "$USER[SSH_PUBLIC_KEY]"})


class NewTemplate(Form):
    NAME = "template-create"
    TITLE = "Add template"

    def fields(self) -> Iterator[Field]:
        """Ask for the template's name, description, size, image, network and screen."""
        yield name_field()
        yield Field("DESCRIPTION", "Description")
        yield Field("VCPU", "Virtual CPUs", SINGLES["VCPU"], "1", is_required=True)
        yield Field("CPU", "CPU share", SINGLES["CPU"], hint="Empty: a core for each.")
        yield Field("MEMORY", "Memory", SINGLES["MEMORY"], "1024", is_required=True)
        viewer = self.viewer
        disks = options_of(viewer, "one.imagepool.info", only={"TYPE": _DISKS}, is_stored=True)
        yield Field("IMAGE_ID", "Image", options=disks, supplies=("DISK",))
        networks = options_of(viewer, "one.vnpool.info")
        yield Field("NETWORK_ID", "Network", options=networks, supplies=("NIC",))
        yield Field("GRAPHICS", "Screen (VNC)", types.BOOLEAN, "YES")

    def call(self) -> ApiCall:
        """Build the call that creates the template, with a context for network and SSH keys."""
        template = self.template("NAME", "DESCRIPTION", "VCPU", "MEMORY")
        template.set("CPU", self.values["CPU"] or self.values["VCPU"])
        for name, item in (("DISK", "IMAGE_ID"), ("NIC", "NETWORK_ID")):
            if self.values[item]:
                template.add(name, Vector({item: str(self.number(item))}))
        if self.flag("GRAPHICS"):
            template.add("GRAPHICS", SCREEN)
            template.add("INPUT", TABLET)
        template.add("CONTEXT", _CONTEXT)
        return ApiCall("one.template.allocate", template.to_text())


class EditTemplate(Form):
    NAME = "template-edit"
    TITLE = "Save template"

    def fields(self) -> Iterator[Field]:
        """Yield one text area, prefilled with all of the template's attributes."""
        text = template_of(self.viewer.document("one.template.info", self.id)).to_text()
        hint = "VMs that exist do not change."
        yield Field(
            "TEXT",
            "Attributes",
            default=text,
            hint=hint,
            is_required=True,
            control="lines",
            supplies=(EVERYTHING,),
        )

    def call(self) -> ApiCall:
        """Build the call that replaces all of the template's attributes with the entered text."""
        return ApiCall("one.template.update", self.id, self.values["TEXT"], _REPLACE)
