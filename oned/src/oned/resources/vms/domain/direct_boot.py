"""Boots a kernel without a boot loader."""

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine.hardware import section
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import file_images


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM has an initrd but no kernel."""
    if _path(vm, "INITRD", "") and not _path(vm, "KERNEL", ""):
        raise internal_error("OS/INITRD and OS/INITRD_DS need OS/KERNEL or OS/KERNEL_DS")


def build(domain: Domain) -> None:
    """Add the kernel, initrd and command line to the domain's XML, if the VM has a kernel."""
    vm = domain.vm
    directory = domain.machine["directory"]
    if not (kernel := _path(vm, "KERNEL", directory)):
        return
    node = domain.node("os")
    system = section(vm, "OS")
    add(node, "kernel", kernel)
    if initrd := _path(vm, "INITRD", directory):
        add(node, "initrd", initrd)
    if line := f"{_root(system.get('ROOT', ''))} {system.get('KERNEL_CMD', '')}".strip():
        add(node, "cmdline", line)


def _path(vm: Vm, use: str, directory: str) -> str:
    """Return the host path of the VM's "KERNEL" or "INITRD" (``use``), or "" if it has none.

    One that comes from an image is in the VM's ``directory``.
    """
    if file_images.has(vm, use):
        return f"{directory}/{use.lower()}"
    path = section(vm, "OS").get(use, "")
    return path if path.startswith("/") else ""  # A legacy VM may have a value such as NO.


def _root(device: str) -> str:
    """Return the kernel argument ``root=...`` for OS/ROOT, or "" if that is empty.

    Accepts ``vda1`` as OpenNebula does, and also ``/dev/vda1`` and ``LABEL=root``.
    """
    is_complete = device.startswith("/") or "=" in device
    return device and f"root={device if is_complete else f'/dev/{device}'}"
