"""The graphical console, video and input devices."""

from __future__ import annotations

from lxml.etree import _Element as Node

from oned.resources.vms import hardware
from oned.resources.vms.device_xml import add, add_address
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.hardware import section
from oned.resources.vms.model import Vm


def build(domain: Domain) -> None:
    vm, devices, layout = domain.vm, domain.devices, domain.layout
    if graphics := section(vm, "GRAPHICS"):
        add(
            devices,
            "graphics",
            type=graphics["TYPE"].lower(),
            autoport="no" if "PORT" in graphics else "yes",
            **{key.lower(): graphics.get(key) for key in ("LISTEN", "PORT", "PASSWD", "KEYMAP")},
        )
    _add_video(devices, vm)
    for number, device in enumerate(vm.spec.vectors("INPUT")):
        node = add(devices, "input", type=device.get("TYPE", "tablet"), bus=device.get("BUS"))
        add_address(node, vm, layout.get(f"input{number}"))


def _add_video(devices: Node, vm: Vm) -> None:
    video = section(vm, "VIDEO")
    model = video.get("TYPE", "auto")
    if model == "auto":
        # libvirt adds a device only for a console, but some boot loaders need one in any case.
        if hardware.is_legacy(vm) or (section(vm, "GRAPHICS") and "VRAM" not in video):
            return
        model = "vga"
    add(add(devices, "video"), "model", type=model, vram=video.get("VRAM"))
