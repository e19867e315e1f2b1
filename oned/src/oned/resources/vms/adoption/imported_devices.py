"""Compares the devices in an imported VM's libvirt domain with those of its next boot.

OpenNebula takes defaults, such as the disks' cache mode, from files on its front-end. Differences
that an attribute can express are copied into the VM, and lost devices get a warning.
"""

from collections import Counter
from collections.abc import Mapping

from lxml import etree
from lxml.etree import _Element as Node

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.resources.settings.vm_settings import fields
from oned.resources.vms import domain
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.vms.network import security
from oned.resources.vms.steps.snapshots import records

_TYPES: dict[str, fields.Items] = {
    "DISK": {**fields.DISK, "VIRTIO_BLK_QUEUES": fields.QUEUES},
    "NIC": {**fields.NIC, "FILTER": security.FILTER_NAME},
}
_PATHS = {
    "DISK": {
        "CACHE": ("driver/@cache", "default"),
        "IO": ("driver/@io", ""),
        "DISCARD": ("self::*[@device='disk']/driver/@discard", "ignore"),
        "VIRTIO_BLK_QUEUES": ("driver/@queues", ""),
    },
    "NIC": {"VIRTIO_QUEUES": ("driver/@queues", "0"), "FILTER": ("filterref/@filter", "")},
}
"""Each item's XPath in its device, and the value that stands for its absence there."""

_IMPLICIT = ("emulator", "controller", "console", "audio", "video", "memballoon")
"""libvirt adds these devices by itself."""
_DETACHABLE = ("disk", "interface", "hostdev")
"""The domain of a VM that is off still has those that were detached after its last boot."""


def keep(draft: Draft, vm: Vm, former: Node) -> None:
    """Copy into the VM's disks and NICs the settings of the domain ``former`` that they would lose.

    Items that the VM sets itself are unchanged. Also warns of devices that its next boot lacks.
    """
    planned = _planned(draft.call, vm)
    for name, kinds in _TYPES.items():
        for device in vm.spec.vectors(name):
            old = _settings(former, name, device)
            new = _settings(planned, name, device) if planned is not None else {}
            lost = {
                key: text
                for key, text in old.items()
                if text and key not in device and text != new.get(key)
            }
            if valid := fields.valid_items(kinds, lost):
                records.edit(vm, name, int(device[f"{name}_ID"]), **valid)
    if planned is not None and (missing := _kinds(former) - _kinds(planned)):
        names = ", ".join(sorted(missing))
        advice = "To keep them, add them to RAW with 'onevm updateconf'."
        transitions.warn(draft, vm, f"Its next boot lacks these devices: {names:.200}. {advice}")


def _planned(call: Call, vm: Vm) -> Node | None:
    """Return the domain of the VM's next boot, or None if it is on no host or cannot be built."""
    if not vm.lifecycle_state.is_on_host:
        return None
    try:
        drives = [work.drive(call, disk) for disk in vm.spec.vectors("DISK")]
        return etree.fromstring(domain.build_xml(call, vm, work.machine(call, vm), drives))
    except Failure:
        return None


def _settings(root: Node, name: str, device: Mapping[str, str]) -> dict[str, str]:
    """Return the items that the domain ``root`` gives a DISK or NIC, or {} if it is missing."""
    tag, identity, item = (
        ("disk", "target/@dev", "TARGET")
        if name == "DISK"
        else ("interface", "mac/@address", "MAC")
    )
    for node in root.iterfind(f"devices/{tag}"):
        if str(node.xpath(f"string({identity})")).lower() == device.get(item, "").lower():
            return {
                key: str(node.xpath(f"string({path})")) or absent
                for key, (path, absent) in _PATHS[name].items()
            }
    return {}


def _kinds(root: Node) -> Counter[str]:
    """Count a domain's devices by their tag, except implicit, built-in and detachable ones."""
    return Counter(
        str(node.tag)
        for node in root.iterfind("devices/*")
        if node.tag not in (*_IMPLICIT, *_DETACHABLE)
        and node.get("bus") != "ps2"
        and node.get("model") != "itco"
    )
