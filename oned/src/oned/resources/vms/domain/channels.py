"""The serial port and the guest agent's channel."""

from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine import hardware


def build(domain: Domain) -> None:
    """Add a serial port to the domain's XML, and the guest agent's channel if that is enabled."""
    vm = domain.vm
    devices = domain.devices
    # Cloud images boot with console=ttyS0, and some panic if writing to it fails.
    add(devices, "serial", type="pty")
    if hardware.has_guest_agent(vm):
        channel = add(devices, "channel", type="unix")
        add(channel, "target", type="virtio", name="org.qemu.guest_agent.0")
