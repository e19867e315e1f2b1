"""Derives a VM template from the VM in a backup, which this zone or OpenNebula has written."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from lxml import etree

from oned.errors import TemplateError
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.pools.xml import Body
from oned.resources.vms import attributes, file_images, hardware
from oned.resources.vms.dedicated import pci
from oned.template import Template, Vector

_OF_SERVER = re.compile(
    r"VMID|TEMPLATE_ID|CLONING_TEMPLATE_ID|AUTOMATIC_\w+|SECURITY_GROUP_RULE|SNAPSHOT|FILE_IMAGE"
    r"|TM_MAD_SYSTEM|SCHED_ACTION|SCHED_MESSAGE|VROUTER_\w+|QEMU_GA_EXEC|CREATED_BY|ERROR|NAME"
    r"|SUBMIT_ON_HOLD|USER_INPUTS|AS_[UG]ID|BACKUP_CONFIG"
)
_ITEMS_OF_SERVER = {
    "OS": re.compile("|".join((*hardware.INTERNAL_ITEMS, "AS_WRITTEN", r"\w+_DS_\w+"))),
    "GRAPHICS": re.compile("PORT"),
    "CONTEXT": re.compile(r"DISK_ID|TARGET|VMID|ONEGATE_ENDPOINT|VROUTER_\w+|(ETH|PCI)\d+_\w+"),
    "VMGROUP": re.compile("VMGROUP_NAME"),
}
_OF_VOLUME = ("TYPE", "SIZE", "FORMAT", "FS")
_OF_IMAGE = ("IMAGE", "IMAGE_UNAME", "IMAGE_UID", "DRIVER", "TM_MAD_SYSTEM", *_OF_VOLUME)
_OF_NIC = (
    *("NETWORK", "NETWORK_ID", "NAME", "PARENT", "MODEL", "VIRTIO_QUEUES", "SECURITY_GROUPS"),
    *("TYPE", "EXTERNAL", "RDP", "SSH"),
)
_NICS = ("NIC", "NIC_ALIAS")


class Saved(NamedTuple):
    """A VM as it was when its backup began."""

    uid: int
    spec: Template
    template: Template

    @staticmethod
    def parse(text: str) -> Saved:
        """Read a VM's XML, or raise ``Failure``."""
        try:
            body = Body(text)
            spec, template = (
                Template.parse(etree.tostring(next(iter(body.elements(name))), encoding="unicode"))
                for name in ("TEMPLATE", "USER_TEMPLATE")
            )
            return Saved(body.integer("UID"), spec, template)
        except (ValueError, StopIteration, RuntimeError, TemplateError):
            raise action_error("The backup's vm.xml is damaged") from None


def build(saved: Saved, images: Mapping[int, int], *, has_nics: bool, has_ips: bool) -> Template:
    """Build the template. ``images`` has the new image of each restored disk."""
    template, spec = Template(), saved.spec
    for name, value, _ in spec:
        if _OF_SERVER.fullmatch(name):
            continue
        if not isinstance(value, Vector):
            template.add(name, value)
        elif name == "DISK":
            template.add(name, Vector(_disk(value, images.get(int(value["DISK_ID"])))))
        elif name in _NICS or (name == "PCI" and pci.is_nic(value)):
            if has_nics:
                template.add(name, Vector(_selectors(value) | _nic(value, has_ips=has_ips)))
        elif items := _items(spec, name, value, has_nics=has_nics):
            template.add(name, Vector(items))
    # An owner can put anything into the user template, where hardware has no effect.
    reserved = {*attributes.VECTORS, *attributes.SINGLES, *template.names()}
    for name, value, _ in saved.template:
        if name not in reserved and not _OF_SERVER.fullmatch(name):
            template.add(name, value)
    return template


def _disk(disk: Vector, image_id: int | None) -> dict[str, str]:
    kept = {key: it for key, it in disk.items() if key in attributes.DISK.fields}
    if image_id is None and "IMAGE_ID" not in disk:
        return kept | checks.given({key: disk.get(key, "") for key in _OF_VOLUME})
    named = disk["IMAGE_ID"] if image_id is None else str(image_id)
    return checks.given(kept, without=_OF_IMAGE) | {"IMAGE_ID": named}


def _nic(nic: Vector, *, has_ips: bool) -> dict[str, str]:
    """One address asks for the same lease, and the network derives the others."""
    address = [key for key in ("IP", "IP6", "MAC") if nic.get(key)][:1] if has_ips else []
    return {key: nic[key] for key in (*_OF_NIC, *address) if key in nic}


def _selectors(device: Vector) -> dict[str, str]:
    keys = device.get(pci.SELECTED_BY, "VENDOR,DEVICE,CLASS").split(",")
    return {key: device[key] for key in keys if key in device}


def _items(spec: Template, name: str, vector: Vector, *, has_nics: bool) -> dict[str, str]:
    if name == "PCI":
        return _selectors(vector)
    if name == "NUMA_NODE":  # A VM has its nodes' memory in kB.
        memory_mb = str(int(vector.get("MEMORY", 0)) // 1024)
        return checks.given({"TOTAL_CPUS": vector.get("TOTAL_CPUS", ""), "MEMORY": memory_mb})
    own = _ITEMS_OF_SERVER.get(name)
    items = {key: it for key, it in vector.items() if not (own and own.fullmatch(key))}
    if name == "OS":
        items["BOOT"] = ",".join(_boot(spec, items.get("BOOT", ""), has_nics=has_nics))
        items |= {key: "" for key in ("KERNEL", "INITRD") if items.get(f"{key}_DS")}
    elif name == "CONTEXT" and "FILES_DS" in items:
        files = (it for it in spec.vectors(file_images.VECTOR) if it.get("USE") == name)
        items["FILES_DS"] = " ".join(f"$FILE[IMAGE_ID={it['IMAGE_ID']}]" for it in files)
    return checks.given(items)


def _boot(spec: Template, order: str, *, has_nics: bool) -> Iterator[str]:
    """The devices of a new VM are numbered without gaps."""
    for kind, number in re.findall(r"(DISK|NIC)(\d+)", order.upper()):
        ids = [each.get(f"{kind}_ID") for each in spec.vectors(kind)]
        if number in ids and (has_nics or kind == "DISK"):
            yield f"{kind.lower()}{ids.index(number)}"
