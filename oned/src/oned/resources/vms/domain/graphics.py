"""Adds the graphical console, video and input devices to a libvirt domain's XML."""

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common.checks import is_yes
from oned.model.tables import at_rest
from oned.resources.vms import bus_addresses
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add, add_address
from oned.resources.vms.machine import consoles, hardware
from oned.resources.vms.machine.hardware import section
from oned.resources.vms.model import Vm

_VIRTIO_OPTIONS = ("IOMMU", "ATS")
_WITHOUT_RESOLUTION = ("none", "cirrus")


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` for VIDEO options that the model lacks, or PS/2 input on aarch64."""
    video = hardware.without_disabled("VIDEO", section(vm, "VIDEO"))
    model = _video_model(vm)
    if "RESOLUTION" in video and model in _WITHOUT_RESOLUTION:
        raise internal_error("VIDEO/RESOLUTION needs TYPE = vga, virtio or qxl")
    for key in _VIRTIO_OPTIONS:
        if is_yes(video, key) and model != "virtio":
            raise internal_error(f"VIDEO/{key} needs TYPE = virtio")
    if hardware.is_arm(vm) and any(it.get("BUS") == "ps2" for it in vm.spec.vectors("INPUT")):
        raise internal_error("INPUT: an aarch64 guest needs BUS=usb or BUS=virtio")


def build(domain: Domain) -> None:
    """Add the VM's VNC or SPICE console, video device and input devices to the domain."""
    if graphics := section(domain.vm, "GRAPHICS"):
        items = consoles.secured({**domain.defaults.vector("GRAPHICS"), **graphics})
        if at_rest.is_sealed(items.get("PASSWD", "")):
            items["PASSWD"] = unknown_password(domain.call)
        add(
            domain.devices,
            "graphics",
            type=items["TYPE"].lower(),
            autoport="no" if "PORT" in items else "yes",
            **{key.lower(): items.get(key) for key in ("LISTEN", "PORT", "PASSWD", "KEYMAP")},
        )
    _add_video(domain)
    _add_inputs(domain)


def unknown_password(call: Call) -> str:
    """Return a random password, which locks a console whose own password cannot be decrypted."""
    return consoles.random_password(call, "locked console")


def finish(domain: Domain) -> None:
    """Add the channel of SPICE's agent, and a controller for it if needed, for a SPICE console.

    The agent shares the clipboard and resizes the screen. A legacy VM gets no
    channel.
    """
    vm = domain.vm
    devices = domain.devices
    if section(vm, "GRAPHICS").get("TYPE") != "SPICE" or hardware.is_legacy(vm):
        return
    if bus_addresses.SERIAL not in domain.layout:
        domain.place_on_root_bus(add(devices, "controller", type="virtio-serial", index=0))
    channel = add(devices, "channel", type="spicevmc")
    add(channel, "target", type="virtio", name="com.redhat.spice.0")


def _video_model(vm: Vm) -> str:
    """Return the model of the VM's video device, or "" to leave the choice to libvirt.

    libvirt adds a device only for a console.
    """
    video = hardware.effective(vm, "VIDEO")
    if (model := video.get("TYPE", "auto")) != "auto":
        return model
    if not hardware.has_video(vm):
        return ""
    if hardware.is_arm(vm):
        return "virtio"
    # libvirt's choice, cirrus, limits the framebuffer of a UEFI guest to 1024x768.
    if "RESOLUTION" in video or hardware.firmware(vm) != "BIOS":
        return "vga"
    if hardware.is_legacy(vm) or (section(vm, "GRAPHICS") and "VRAM" not in video):
        return ""
    return "vga"  # some boot loaders need one even without a console


def _add_video(domain: Domain) -> None:
    """Add the ``<video>`` device to the domain, unless its model is left to libvirt."""
    if not (model := _video_model(domain.vm)):
        return
    video = hardware.effective(domain.vm, "VIDEO")
    device = add(domain.devices, "video")
    options = {key.lower(): "on" for key in _VIRTIO_OPTIONS if is_yes(video, key)}
    if options and model == "virtio":
        add(device, "driver", **options)
    node = add(device, "model", type=model, vram=video.get("VRAM"))
    if "RESOLUTION" in video and model not in _WITHOUT_RESOLUTION:
        width, height = video["RESOLUTION"].split("x")
        add(node, "resolution", x=width, y=height)
    if hardware.is_arm(domain.vm) and model != "none":
        domain.place_on_root_bus(device)


def _add_inputs(domain: Domain) -> None:
    """Add the VM's INPUT devices, and any missing keyboard or tablet for an aarch64 console."""
    vm = domain.vm
    is_arm = hardware.is_arm(domain.vm)
    for number, device in enumerate(vm.spec.vectors("INPUT")):
        bus = device.get("BUS", "usb" if is_arm else None)
        node = add(domain.devices, "input", type=device.get("TYPE", "tablet"), bus=bus)
        add_address(node, vm, domain.layout.get(f"input{number}"))
    # Only x86 machines have a keyboard and a mouse built in.
    for kind in ("keyboard", "tablet") if is_arm and section(vm, "GRAPHICS") else ():
        if domain.devices.find(f"input[@type='{kind}']") is None:
            add(domain.devices, "input", type=kind, bus="usb")
