"""Console forms that change a VM's size, disks, NICs and security groups.

``item`` is the ID of the disk or NIC to act on.
"""

from collections.abc import Iterator
from dataclasses import replace

from oned.console.forms import vm_new
from oned.console.forms.base import ApiCall
from oned.console.forms.exposure import Exposure
from oned.console.forms.fields import Field, Option, declared, options_of
from oned.console.forms.vm_base import (
    SIZES,
    VmForm,
    as_vector,
    disk_name,
    image_options,
    iso_field,
    network_options,
    size_field,
)
from oned.console.views.vm_parts import security_groups
from oned.model.calls import wording
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources import images
from oned.resources.networks import filtering
from oned.resources.vms import attributes
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.capacity import sizing
from oned.resources.vms.storage import disks

_NEW = "new"
_AS_OTHER_NICS = "same"
_NEW_DISK_MB = "10240"
_NIC = attributes.VECTORS["NIC"]


class Resize(VmForm):
    NAME = "vm-resize"
    TITLE = "Resize"

    def fields(self) -> Iterator[Field]:
        """Ask for vCPUs, CPU share and memory, prefilled with the VM's current values."""
        size = sizing.size_of(self.vm)
        for name, value in zip(SIZES, (size.vcpus, size.cpu, size.memory_mb), strict=True):
            yield size_field(name, str(value))

    def call(self) -> ApiCall:
        """Build the ``one.vm.resize`` call with only the changed values."""
        return ApiCall("one.vm.resize", self.id, self.template(*self.changed).to_text())


def _bus(default: str, *options: Option) -> Field:
    """Build the field that selects a disk's bus (DEV_PREFIX) from "Default" and ``options``."""
    kind = declared(attributes.DISK, "DEV_PREFIX")
    choices = [Option("", "Default"), *options]
    return Field("DEV_PREFIX", "Bus", kind, default, options=choices, supplies=("DISK/TARGET",))


class AttachDisk(VmForm):
    NAME = "vm-disk-attach"
    TITLE = "Attach disk"
    VECTOR = "DISK"

    @property
    def _is_new(self) -> bool:
        """Whether the user has chosen a new, empty disk rather than an image."""
        return self.typed.get("IMAGE_ID", _NEW) == _NEW

    def fields(self) -> Iterator[Field]:
        """Ask for an image, or an empty disk's size, format and file system, and for the bus."""
        options = image_options(self.viewer, images.Type.OS, images.Type.DATABLOCK)
        options.insert(0, Option(_NEW, "A new, empty disk"))
        yield Field("IMAGE_ID", "Content", is_required=True, options=options)
        if self._is_new:
            kind = declared(attributes.DISK, "SIZE")
            yield Field("SIZE", "Size", kind, _NEW_DISK_MB, is_required=True)
            kind = declared(attributes.VOLATILE_DISK, "FORMAT")
            yield Field("FORMAT", "Format", kind, "qcow2", is_required=True)
            yield Field("FS", "File system", declared(attributes.VOLATILE_DISK, "FS"))
        emulated = Option("hd", "Emulated", "Windows needs no drivers")
        buses = Option("vd", "VirtIO"), Option("sd", "SCSI"), emulated
        yield _bus("vd" if self._is_new else "", *buses)

    def notes(self) -> list[str]:
        """Return notes on the limits of a volatile disk, if an empty disk is chosen."""
        if not self._is_new:
            return []
        note = "The disk is volatile: it is deleted with the VM, and has no disk snapshots."
        if not self.vm.backups.has_volatile:
            note += " The VM's backup settings leave it out."
        return [note, "For a lasting disk, add an empty image on the Images page, and attach it."]

    def call(self) -> ApiCall:
        """Build the call that attaches the chosen image, or a new volatile disk."""
        content = {"TYPE": "fs"} if self._is_new else {"IMAGE_ID": str(self.number("IMAGE_ID"))}
        disk = content | self.given("SIZE", "FORMAT", "FS", "DEV_PREFIX")
        return ApiCall("one.vm.attach", self.id, as_vector("DISK", disk))


class AttachIso(VmForm):
    NAME = "vm-iso-attach"
    TITLE = "Attach ISO"
    EDITS = False
    VECTOR = "DISK"

    def fields(self) -> Iterator[Field]:
        """Ask for the ISO and its bus, which defaults to SCSI if the VM is running."""
        yield iso_field(self.viewer)
        is_running = self.vm.lifecycle_state is State.RUNNING  # IDE cannot be plugged in then.
        yield _bus("sd" if is_running else "", Option("sd", "SCSI"))

    def notes(self) -> list[str]:
        """Return a reminder to set the boot order."""
        return ["To boot from it, set the boot order afterwards."]

    def call(self) -> ApiCall:
        disk = self.given("IMAGE_ID", "DEV_PREFIX")
        return ApiCall("one.vm.attach", self.id, as_vector("DISK", disk))


class ResizeDisk(VmForm):
    NAME = "vm-disk-resize"
    TITLE = "Resize disk"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for the new size of the disk ``item``, proposing the next full gigabyte."""
        present = int(self.device("DISK")["SIZE"])
        hint = f"It has {wording.size(present)}, and can only grow."
        hint += " Extend the guest's file system too."
        kind = declared(attributes.DISK, "SIZE")
        proposed = str((present // 1024 + 1) * 1024)
        yield Field("SIZE", "New size", kind, proposed, hint, is_required=True)

    def call(self) -> ApiCall:
        return ApiCall("one.vm.diskresize", self.id, self.item, self.values["SIZE"])


class DetachDisk(VmForm):
    NAME = "vm-disk-detach"
    TITLE = "Detach disk"

    def warning(self) -> str:
        """Return the warning that says whether the disk's data is kept or deleted."""
        disk = self.device("DISK")
        if disks.is_cdrom(disk) or disk.get("PERSISTENT") == "YES":
            return f"The guest loses {disk_name(disk)}, so unmount it first. The image stays."
        return f"This deletes {disk_name(disk)} with its data and snapshots, for good."

    def call(self) -> ApiCall:
        return ApiCall("one.vm.detach", self.id, self.item)


class EjectIso(VmForm):
    NAME = "vm-iso-eject"
    TITLE = "Eject"

    def warning(self) -> str:
        """Return the warning that the drive is removed too, and that the image is kept."""
        return f"This removes {disk_name(self.device('DISK'))} and its drive. The image is kept."

    def call(self) -> ApiCall:
        """Build the call that detaches the disk ``item``. Raise ``Failure`` if it is not an ISO."""
        if not disks.is_cdrom(disk := self.device("DISK")):  # Another disk may have the ID by now.
            raise action_error(f"{disk_name(disk)} is not an ISO")
        return ApiCall("one.vm.detach", self.id, self.item)


class AttachNic(VmForm):
    NAME = "vm-nic-attach"
    TITLE = "Attach NIC"
    VECTOR = "NIC"
    EDITS = False

    async def load(self) -> None:
        """Find the security groups with which the NIC admits no more than the VM's other NICs."""
        self._common_groups = await Exposure(self.viewer).common_groups(self.vm)

    def fields(self) -> Iterator[Field]:
        """Ask for the network, an optional IPv4 address, and the security group."""
        networks = network_options(self.viewer)
        yield Field("NETWORK_ID", "Network", is_required=True, options=networks)
        hint = "If it is empty, the network chooses one."
        yield Field("IP", "IPv4 address", declared(_NIC, "IP"), hint=hint)
        proposed = None
        if self._common_groups is not None:
            detail = ", ".join(self._common_groups.values()) or "none in common"
            proposed = Option(_AS_OTHER_NICS, "As on its other NICs", detail)
        yield replace(vm_new.group_field(self.viewer, "The network's groups", proposed), section="")

    def call(self) -> ApiCall:
        """Build the call that attaches a NIC with the chosen network and security groups."""
        nic = self.given("NETWORK_ID", "IP")
        if self.values["SECURITY_GROUP"] == _AS_OTHER_NICS:
            nic |= {filtering.GROUPS: filtering.listed(self._common_groups or ()), INHERITED: NONE}
        else:
            nic = dict(vm_new.with_group(self, nic))
        return ApiCall("one.vm.attachnic", self.id, as_vector("NIC", nic))


class DetachNic(VmForm):
    NAME = "vm-nic-detach"
    TITLE = "Detach NIC"

    def warning(self) -> str:
        """Return the warning that the guest loses the NIC, any aliases, and their addresses."""
        nic = self.device("NIC", "NIC_ALIAS")
        what = "this NIC, its aliases" if nic.get("ALIAS_IDS") else "this interface"
        return f"The guest loses {what} and its connections. Other VMs may get the addresses."

    def call(self) -> ApiCall:
        return ApiCall("one.vm.detachnic", self.id, self.item)


def _group(options: list[Option]) -> Field:
    """Build the required field that selects a security group from ``options``."""
    label = "Security group"
    return Field("GROUP_ID", label, is_required=True, options=options, supplies=("secgroup_id",))


class AttachGroup(VmForm):
    NAME = "vm-sg-attach"
    TITLE = "Add security group"

    def fields(self) -> Iterator[Field]:
        """Ask for a security group that the NIC ``item`` does not have yet."""
        present = filtering.group_ids(self.device("NIC"))
        yield _group(
            options_of(
                self.viewer,
                "one.secgrouppool.info",
                is_stored=True,
                without={"ID": present},
            )
        )

    def call(self) -> ApiCall:
        """Build the call that adds the chosen security group to the NIC ``item``."""
        return ApiCall("one.vm.attachsg", self.id, self.item, self.number("GROUP_ID"))


class DetachGroup(VmForm):
    NAME = "vm-sg-detach"
    TITLE = "Remove security group"
    WARNING = "The NIC no longer follows the rules of this group. That may lock you out."

    def fields(self) -> Iterator[Field]:
        """Ask for one of the NIC's security groups. Raise ``Failure`` if it has none."""
        if not (groups := security_groups(self.viewer, self.device("NIC"))):
            raise action_error("The NIC has no security group")
        yield _group([Option(str(it["id"]), it["name"]) for it in groups])

    def call(self) -> ApiCall:
        """Build the call that removes the chosen security group from the NIC ``item``."""
        return ApiCall("one.vm.detachsg", self.id, self.item, self.number("GROUP_ID"))
