"""Finds the UEFI variables that a VM begins with: those of its boot disk's image.

Other disks never count, so that a data disk cannot bring its own keys for Secure Boot.
"""

import math

from oned.agent.protocol import InitialVariables
from oned.model.calls.call import Call
from oned.resources.images import Image, Type, uefi_variables
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks
from oned.template import Vector


def boot_disk(call: Call, vm: Vm) -> Vector | None:
    """Return the first DISK in the boot order that has an image and is no CD-ROM, or None.

    The VM may be from a backup, so its images need not exist.
    """
    recorded = hardware.section(vm, "OS").get(hardware.BOOT_DISKS, "").split()

    def rank(disk: Vector) -> tuple[float, bool, bool, str]:
        """Return a sort key: OS/BOOT decides, and then the rules of ``buses.default_boot``."""
        image = Image.load(call.reader, int(disk["IMAGE_ID"]))
        return (
            int(disk["ORDER"]) if "ORDER" in disk else math.inf,
            disk["DISK_ID"] not in recorded,
            image is not None and image.type != Type.OS,
            disk.get("TARGET", "")[2:],
        )

    candidates = [
        disk for disk in vm.spec.vectors("DISK") if "IMAGE_ID" in disk and not disks.is_cdrom(disk)
    ]
    return min(candidates, key=rank, default=None)


def for_host(call: Call, vm: Vm) -> InitialVariables | None:
    """Return the variables for a boot order; None for BIOS, or if the boot image has none."""
    kind = firmware.variables_kind(vm)
    disk = boot_disk(call, vm) if kind else None
    if disk is None or not (saved := uefi_variables.load(call, int(disk["IMAGE_ID"]))):
        return None
    return InitialVariables(packed=saved.packed, is_same_firmware=saved.firmware == kind)
