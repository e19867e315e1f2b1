"""A UEFI guest whose boot loader is only in EFI/debian, and that counts on two disks in turn."""

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State

_MACHINE = "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES] TPM=[MODEL=tpm-crb]"
_BOOT_SECONDS = 300


def boot(cloud: Cloud, zone: Servers, system: int, data: int, datastore: int = 0) -> Guest:
    """Boot the guest from the image ``system`` with the image ``data``, and install it."""
    settle(lambda: cloud.info("image", data).findtext("STATE") != "1" and "the image is not ready")
    template = f"{vm_template(system, guests.UEFI_MEMORY_MB)} DISK=[IMAGE_ID={data}] {_MACHINE}"
    guest = Guest.boot(cloud, zone, template, datastore)
    address = cloud.address(guest.vm)
    assert guests.wait_for_page(address, _BOOT_SECONDS)["at_boot"] == [0, 0]
    installed = {"folders": "/esp/EFI/debian"}
    settle(lambda: guests.page(address, "/cgi-bin/install") != installed and "it is not installed")
    return guest


def check_copy(cloud: Cloud, vm: int) -> dict:
    """Wait until a copy of the guest has booted, compare its two counters, and return its page."""
    cloud.wait_for_vm(vm, State.RUNNING)
    page = guests.wait_for_page(cloud.address(vm), _BOOT_SECONDS)
    first, second = page["at_boot"]
    assert second > 0
    assert first - second in (0, 1)
    return page
