"""The console form that creates a VM without a template, to install a system from an ISO.

A form is a dialog: ``fields`` yields its inputs, and ``call`` returns the API call for the answers
without sending it.
"""

from __future__ import annotations

from collections.abc import Iterator

from oned.console.forms import vm_new
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field, Option
from oned.console.forms.vm_base import SIZES, iso_field, network_options, size_field
from oned.template import Vector, types

_SIZE = {"VCPU": "2", "CPU": "1", "MEMORY": "2048"}
_DEVICES = {"virtio": ("vd", "sd", "virtio"), "emulated": ("hd", "hd", "e1000")}
"""The bus of the disk, that of the ISO, and the NIC's model. Only SCSI ejects while a VM runs."""


class InstallVm(Form):
    """Creates a VM with an empty disk and an ISO.

    The disk is first in the boot order, so the ISO boots only until a system is installed.
    """

    NAME = "vm-install"
    TITLE = "Create VM"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for name, ISO, size, disk, network, security group, firmware and device models."""
        yield Field("NAME", "Name", is_required=True)
        yield iso_field(self.viewer, supplies=("DISK[1]",))
        for name in SIZES:
            yield size_field(name, _SIZE[name], "Size")
        yield from vm_new.disk_fields(self.viewer, "DISK[0]", is_required=True)
        networks = network_options(self.viewer)
        networks.append(vm_new.NO_NETWORK)
        yield Field(
            "NIC",
            "Network",
            is_required=True,
            options=networks,
            supplies=("NIC",),
            section="Network",
        )
        yield vm_new.group_field(self.viewer, "The network's groups")
        kind = types.Choice("BIOS", "UEFI")
        yield Field("FIRMWARE", "Firmware", kind, is_required=True, section="Machine")
        devices = [
            Option("virtio", "VirtIO", "Linux, BSD"),
            Option("emulated", "Emulated", "slower; Windows needs no drivers"),
        ]
        kind = types.Choice(*_DEVICES)
        yield Field(
            "DEVICES", "Devices", kind, is_required=True, options=devices, section="Machine"
        )

    def _nics(self) -> list[dict[str, str]]:
        """Return a list with one NIC in the chosen network, or [] if none was chosen."""
        is_wanted = self.values["NIC"] not in {"", vm_new.NO_NETWORK.value}
        return [{"NETWORK_ID": str(self.number("NIC"))}] if is_wanted else []

    def warning(self) -> str:
        """Return a warning if the network ignores the chosen security group, and otherwise ""."""
        return vm_new.unfiltered(self, self._nics())

    def call(self) -> ApiCall:
        """Build the ``one.vm.allocate`` call for a VM with the new disk, the ISO and a screen."""
        disk_bus, iso_bus, model = _DEVICES.get(self.values["DEVICES"], _DEVICES["virtio"])
        vm = self.template("NAME", *SIZES)
        vm.add("DISK", Vector({**vm_new.new_disk(self), "DEV_PREFIX": disk_bus}))
        vm.add("DISK", Vector({"IMAGE_ID": str(self.number("IMAGE_ID")), "DEV_PREFIX": iso_bus}))
        for nic in self._nics():
            vm.add("NIC", vm_new.with_group(self, nic | {"MODEL": model}))
        vm.add("OS", Vector(self.given("FIRMWARE")))
        vm.add("GRAPHICS", vm_new.SCREEN)
        vm.add("INPUT", vm_new.TABLET)
        vm.add("CONTEXT", Vector({"NETWORK": "YES"}))  # A VM cannot get a context later.
        return ApiCall("one.vm.allocate", vm.to_text())
