"""Merges the XML of RAW and SPICE_OPTIONS into a finished domain.

It cannot be appended: libvirt reads only the first of most elements, and its schema allows one.
"""

from typing import cast

from lxml.etree import _Element as Node

from oned.model.calls.call import Call
from oned.model.common import checks
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings import fragments
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.machine import hardware
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.model import Vm
from oned.template.types import Choice

_TYPE = Choice("kvm", "qemu")
_LISTS = ("metadata", f"{{{fragments.QEMU}}}commandline", f"{{{fragments.QEMU}}}capabilities")
_KEYS = ("name", "id", "vcpu", "iothread", "cellid", "alias")
"""The attributes that tell apart siblings with the same tag."""

_DEVICE_KEYS = {
    **dict.fromkeys(("emulator", "memballoon", "video", "tpm"), "name()"),
    "serial": "sum(target/@port)",
    "channel": "string(target/@name)",
    "controller": "concat(@type, sum(@index))",
    "graphics": "string(@type)",
    "panic": "string(@model)",
}
"""A device replaces the one for which this XPath has the same value."""

_PCI_DEVICES = (
    "(rng | vsock | filesystem | shmem | crypto | interface | hostdev[@type='pci']"
    " | sound[starts-with(@model, 'ich') or @model='ac97' or @model='es1370']"
    " | watchdog[@model='i6300esb'] | input[@bus='virtio'] | disk[target/@bus='virtio']"
    " | controller[@type='scsi' or @type='virtio-serial' or contains(@model, 'xhci')])"
)


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's RAW has a TYPE other than kvm or qemu, or invalid XML in DATA.

    A RAW without DATA is not checked, and VALIDATE = NO skips the check of the XML.
    """
    if "DATA" in (raw := hardware.effective(vm, "RAW")):
        with checks.inside("RAW"), checks.within("RAW"):
            checks.optional(raw, "TYPE", _TYPE, "")
            if checks.is_yes(raw, "VALIDATE", default=True):
                checks.required(raw, "DATA", fragments.DOMAIN)


def needs_validation(call: Call, vm: Vm, host: Host | None = None) -> bool:
    """Return True if the host must validate the domain's XML against libvirt's schema.

    It must if the XML has raw fragments or Hyper-V options, unless RAW has VALIDATE = NO. Without
    validation, libvirt silently skips unknown XML.
    """
    is_wanted = checks.is_yes(hardware.section(vm, "RAW"), "VALIDATE", default=True)
    has_hyperv = checks.is_yes(hardware.effective(vm, "FEATURES"), "HYPERV")
    return is_wanted and (has_hyperv or bool(_texts(vm, Defaults(call, vm, host))))


def merge(domain: Domain) -> None:
    """Merge SPICE_OPTIONS, the default RAW and the VM's RAW into the domain.

    Later ones win, but none overrides the clock offset of FEATURES/LOCALTIME = YES.
    """
    for text in _texts(domain.vm, domain.defaults):
        fragment = fragments.parse(text)
        for devices in fragment.findall("devices"):
            _merge_devices(domain, devices)
            fragment.remove(devices)
        _merge(domain.root, fragment)
        # OpenNebula's Windows templates have both LOCALTIME and a raw clock in UTC.
        if checks.is_yes(hardware.effective(domain.vm, "FEATURES"), "LOCALTIME"):
            domain.node("clock").set("offset", "localtime")


def _texts(vm: Vm, defaults: Defaults) -> list[str]:
    """Return the XML fragments to merge: SPICE_OPTIONS, the default RAW, then the VM's own RAW."""
    is_spice = hardware.section(vm, "GRAPHICS").get("TYPE") == "SPICE"
    spice = defaults.single("SPICE_OPTIONS") if is_spice else ""
    own = hardware.effective(vm, "RAW").get("DATA")
    return list(
        filter(None, (spice and f"<devices>{spice}</devices>", defaults.single("RAW"), own))
    )


def _merge(target: Node, fragment: Node) -> None:
    """Merge ``fragment`` into ``target`` recursively. Its attributes and text take precedence.

    Children without a counterpart are moved to ``target``.
    """
    if target.tag == "cpu" and "mode" in fragment.attrib:
        target[:] = [child for child in target if child.tag != "model"]
    target.attrib.update(fragment.attrib)
    target.text = fragment.text or target.text
    present = {} if target.tag in _LISTS else {_key(child): child for child in target}
    for child in list(fragment):
        if (same := present.get(_key(child))) is None:
            target.append(child)
        else:
            _merge(same, child)


def _key(node: Node) -> tuple[object, ...]:
    """Return the tag and identifying attributes by which two elements count as the same."""
    return node.tag, *map(node.get, _KEYS)


def _merge_devices(domain: Domain, fragment: Node) -> None:
    """Move the children of a raw ``<devices>`` into the domain, replacing equivalent devices.

    A device without an address inherits that of the one it replaces, unless its model is "none". A
    PCI device that still has no address gets a spare slot, if one is free.
    """
    present = {key: node for node in domain.devices if (key := _device_key(node))}
    on_pci = cast("list[Node]", fragment.xpath(_PCI_DEVICES))
    for device in list(fragment):
        if (same := present.pop(_device_key(device), None)) is None:
            domain.devices.append(device)
        else:
            if device.find("address") is None and device.get("model") != "none":
                device.extend(same.findall("address"))
            domain.devices.replace(same, device)
    for device in on_pci:
        if device.find("address") is None:
            domain.place_on_root_bus(device)


def _device_key(device: Node) -> str:
    """Return the key by which a device replaces an existing one, or "" if its kind never does."""
    path = _DEVICE_KEYS.get(str(device.tag))
    return f"{device.tag!s} {device.xpath(path)!s}" if path else ""
