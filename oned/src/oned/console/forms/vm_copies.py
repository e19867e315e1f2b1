"""Console forms that copy a VM to another VM or a template, or one of its disks to an image.

``item`` is a disk's ID.
"""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall
from oned.console.forms.common import free_name, name_field
from oned.console.forms.fields import Field
from oned.console.forms.vm_base import VmForm, disk_name
from oned.model.vm_states import State
from oned.resources.images.model import Image
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.operations.disk_saveas import copied_disks
from oned.template import types

_CURRENT_DATA = -1


class _Copy(VmForm):
    EDITS = False

    def notes(self) -> list[str]:
        """Return a note that the copy may lack recent writes, if the guest has not shut down."""
        if self.vm.lifecycle_state not in {State.RUNNING, State.SUSPENDED, State.STOPPED}:
            return []
        return ["The guest has not shut down, so the copy may lack its latest writes."]


class _CopyOfVm(_Copy):
    def notes(self) -> list[str]:
        """Return notes on unsaved writes and volatile disks in the copy."""
        notes = super().notes()
        for disk in self.vm.spec.vectors("DISK"):
            if "IMAGE_ID" not in disk and disk["TYPE"].lower() != "swap":
                notes.append(f"The disk {disk_name(disk)} is empty in the copy.")
        return notes


class Clone(_CopyOfVm):
    NAME = "vm-clone"
    TITLE = "Clone"

    def fields(self) -> Iterator[Field]:
        """Ask for the clone's name, and whether to create it on hold."""
        yield name_field(f"{self.vm.name}-copy")
        hint = "The clone gets new addresses, but a static address inside the guest would collide."
        yield Field("HOLD", "Hold it: do not start it yet", types.BOOLEAN, "NO", hint)

    def notes(self) -> list[str]:
        """Return the notes on copying a VM, and say that copied disks become persistent images."""
        note = "The copied disks become persistent images, which stay when the clone is terminated."
        return [note, *super().notes()] if any(copied_disks(self.vm)) else super().notes()

    def call(self) -> ApiCall:
        return ApiCall("one.vm.clone", self.id, self.values["NAME"], self.flag("HOLD"))


class SaveAsTemplate(_CopyOfVm):
    NAME = "vm-save"
    TITLE = "Save as template"

    def fields(self) -> Iterator[Field]:
        """Ask for the template's name, proposing a free one based on the VM's."""
        yield name_field(free_name(self.viewer, VmTemplate.KIND, self.vm.name))

    def notes(self) -> list[str]:
        """Return the notes on copying a VM, and say that the template's users get all its data."""
        note = "The template's users get all data on the VM's disks, including any secrets."
        return [note, *super().notes()]

    def call(self) -> ApiCall:
        return ApiCall("one.vm.savetemplate", self.id, self.values["NAME"])


class SaveDisk(_Copy):
    NAME = "vm-disk-save"
    TITLE = "Save as image"

    def fields(self) -> Iterator[Field]:
        """Ask for the image's name, proposing a free one based on the VM and the disk."""
        name = f"{self.vm.name}-{self.device('DISK')['TARGET']}"
        yield name_field(free_name(self.viewer, Image.KIND, name))

    def call(self) -> ApiCall:
        """Build the call that saves the current data of the disk ``item`` as a new image."""
        name = self.values["NAME"]
        return ApiCall("one.vm.disksaveas", self.id, self.item, name, "", _CURRENT_DATA)
