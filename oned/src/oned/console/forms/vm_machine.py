"""A VM's boot order and screen. A guest gets a change of either when it is next started."""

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
        if self.vm.lifecycle_state.without_backup is not State.RUNNING:
            return []
        return ["This takes effect when you power the VM off and start it. A reboot is not enough."]


class BootOrder(_Change):
    """Moves one device to the front, so that no answer can leave the system's disk out."""

    NAME = "vm-boot-order"
    TITLE = "Set boot order"

    @cached_property
    def _devices(self) -> dict[str, str]:
        return vm_parts.boot_devices(self.vm)

    @cached_property
    def _present(self) -> list[str]:
        return vm_parts.boot_order(self.viewer, self.vm)

    def fields(self) -> Iterator[Field]:
        options = [Option(*each) for each in self._devices.items()]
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
        if (first := self.values["FIRST"]) not in {*self._devices, _USUAL}:
            raise Refused("FIRST", "The VM no longer has this device")
        order = () if first == _USUAL else dict.fromkeys((first, *self._present))
        system = as_vector("OS", {"BOOT": ",".join(order)})
        return ApiCall("one.vm.updateconf", self.id, system, verbs.APPEND)


class AddScreen(_Change):
    NAME = "vm-screen"
    TITLE = "Add screen"

    def notes(self) -> list[str]:
        kind = hardware.section(self.vm, "GRAPHICS").get("TYPE", "VNC").upper()
        replaced = [] if kind == "VNC" else [f"VNC replaces {kind}, which the console cannot show."]
        return [*replaced, *super().notes()]

    def call(self) -> ApiCall:
        return ApiCall("one.vm.updateconf", self.id, as_vector("GRAPHICS", SCREEN), verbs.APPEND)
