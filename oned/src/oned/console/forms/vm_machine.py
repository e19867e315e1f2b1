"""Console forms for a VM's boot order and screen. Changes apply when the VM is next started.

A form is a dialog: ``fields`` yields its inputs, and ``call`` returns the API call for the answers
without sending it.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, Refused
from oned.console.forms.vm_base import VmForm, as_vector
from oned.console.forms.vm_new import SCREEN
from oned.console.views import vm_parts
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.vms.machine import hardware

_USUAL = "usual"


class _Change(VmForm):
    def notes(self) -> list[str]:
        """Return a note that the change needs a power cycle, if the VM is running."""
        if self.vm.lifecycle_state.without_backup is not State.RUNNING:
            return []
        return ["This takes effect when you power the VM off and start it. A reboot is not enough."]


class BootOrder(_Change):
    """Moves one device to the front, so that no answer can leave the system's disk out."""

    NAME = "vm-boot-order"
    TITLE = "Set boot order"

    @cached_property
    def _devices(self) -> dict[str, str]:
        """The labels of the VM's bootable devices, by their names in OS/BOOT, such as "disk0"."""
        return vm_parts.boot_devices(self.vm)

    @cached_property
    def _present(self) -> list[str]:
        """The VM's current boot order, as device names."""
        return vm_parts.boot_order(self.viewer, self.vm)

    def fields(self) -> Iterator[Field]:
        """Ask for the device to boot from first, or for the default order."""
        options = [Option(*device) for device in self._devices.items()]
        options.append(Option(_USUAL, "Default", "the system disk, then an ISO"))
        yield Field(
            "FIRST",
            "Boot first from",
            default=next(iter(self._present), _USUAL),
            hint="The others follow in their present order.",
            is_required=True,
            options=options,
            supplies=("OS/BOOT",),
        )

    def call(self) -> ApiCall:
        """Build the call that moves the chosen device to the front, or clears the boot order.

        Raises ``Refused`` if the VM no longer has the device.
        """
        if (first := self.values["FIRST"]) not in {*self._devices, _USUAL}:
            raise Refused("FIRST", "The VM no longer has this device")
        order = () if first == _USUAL else dict.fromkeys((first, *self._present))
        system = as_vector("OS", {"BOOT": ",".join(order)})
        return ApiCall("one.vm.updateconf", self.id, system, verbs.APPEND)


class AddScreen(_Change):
    NAME = "vm-screen"
    TITLE = "Add screen"

    def notes(self) -> list[str]:
        """Return notes if VNC replaces another graphics type, or a power cycle is needed."""
        kind = hardware.section(self.vm, "GRAPHICS").get("TYPE", "VNC").upper()
        replaced = [] if kind == "VNC" else [f"VNC replaces {kind}, which the console cannot show."]
        return [*replaced, *super().notes()]

    def call(self) -> ApiCall:
        """Build the call that sets the VM's graphics type to VNC."""
        return ApiCall("one.vm.updateconf", self.id, as_vector("GRAPHICS", SCREEN), verbs.APPEND)
