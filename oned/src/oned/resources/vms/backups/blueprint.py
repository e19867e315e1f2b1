"""Turns a VM into a template that starts the same VM, for ``save`` and for a backup's restore.

It leaves out what the server generates, and keeps everything else. The VM may be one that
OpenNebula has written into a backup.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from lxml import etree

from oned.base.errors import TemplateError
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.common import checks
from oned.model.pools.xml import Body
from oned.resources import images
from oned.resources.networks import filtering
from oned.resources.settings import backup_settings
from oned.resources.settings.backup_settings import NO_BACKUPS, Backups
from oned.resources.vms import attributes
from oned.resources.vms.attributes.security import INHERITED
from oned.resources.vms.capacity.dedicated import numa, pci
from oned.resources.vms.contextualization import context
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_requests
from oned.resources.vms.storage import disks, file_images
from oned.template import Template, Vector, warnings

_OF_SERVER = re.compile(
    r"VMID|TEMPLATE_ID|CLONING_TEMPLATE_ID|AUTOMATIC_\w+|SECURITY_GROUP_RULE|SNAPSHOT|FILE_IMAGE"
    r"|TM_MAD_SYSTEM|SCHED_ACTION|SCHED_MESSAGE|VROUTER_\w+|QEMU_GA_EXEC|CREATED_BY|ERROR|NAME"
    r"|SUBMIT_ON_HOLD|USER_INPUTS|AS_[UG]ID|BACKUP_CONFIG|DEPLOY_ID|IMPORTED"
    rf"|SERVICE_ID|ROLE_NAME|READY|{warnings.ATTRIBUTE}"
)
_ITEMS_OF_SERVER = {
    "OS": re.compile("|".join((*hardware.INTERNAL_ITEMS, "AS_WRITTEN", r"\w+_DS_\w+"))),
    "GRAPHICS": re.compile("|".join(("PORT", *hardware.CONSOLE_ITEMS))),
    "CONTEXT": re.compile(r"DISK_ID|VMID|ONEGATE_ENDPOINT|VROUTER_\w+|PCI\d+_\w+"),
    "VMGROUP": re.compile("VMGROUP_NAME"),
}
_OF_DISK = (*disks.DERIVED, "ORIGINAL_NEXT_SNAPSHOT", "ALLOW_ORPHANS", "COMPATIBLE_SYS_DS")
_OF_IMAGE = ("IMAGE", "IMAGE_UNAME", "IMAGE_UID", "DRIVER", "TM_MAD_SYSTEM", "TYPE", "FORMAT", "FS")
_HOST_NAMES = ("SET_HOSTNAME", "HOSTNAME")
_DEVICES = ("DISK", "NIC", "NIC_ALIAS", "PCI", "NUMA_NODE")
_GENERATED_NAME = re.compile(r"NIC[0-9]+(_ALIAS[0-9]+)?")
_OF_INTERFACE = re.compile(r"ETH([0-9]+)_(\w+)")


class Saved(NamedTuple):
    """A VM as it was when its backup began.

    ``firmware`` is the text of the backup's file with UEFI variables and TPM state, if it has one.
    """

    uid: int
    spec: Template
    template: Template
    backups: Backups = NO_BACKUPS
    firmware: str | None = None
    name: str = ""

    @staticmethod
    def parse(text: str) -> Saved:
        """Read a VM's XML, or raise ``Failure``."""
        try:
            body = Body(text)
            spec, template = (
                Template.parse(etree.tostring(next(iter(body.elements(name))), encoding="unicode"))
                for name in ("TEMPLATE", "USER_TEMPLATE")
            )
            backups = backup_settings.ELEMENT.read(body)
            return Saved(body.integer("UID"), spec, template, backups, name=body.text("NAME"))
        except ValueError, StopIteration, RuntimeError, TemplateError:
            raise action_error("The backup's vm.xml is damaged") from None

    @property
    def vm(self) -> Vm:
        """A temporary ``Vm`` with the saved name, owner, templates and backup settings."""
        return Vm(
            name=self.name,
            stime=0,
            uid=self.uid,
            spec=self.spec,
            template=self.template,
            backups=self.backups,
        )


def build(
    draft: Draft, vm: Vm, new_images: Mapping[int, int], *, has_nics: bool, has_ips: bool
) -> Template:
    """Return a VM template that recreates ``vm``, with warnings about what it cannot keep.

    ``new_images`` maps a DISK_ID to the ID of the image that replaces the disk's own. ``has_nics``
    keeps the NICs, and ``has_ips`` their addresses.
    """
    if not has_nics:
        vm = _without_nics(vm)
    template = Template()
    notes = list[str]()
    for name, value, _ in vm.spec:
        if isinstance(value, str) and not _OF_SERVER.fullmatch(name):
            template.add(name, value)
    for name in dict.fromkeys((*vm.spec.names(), *attributes.SECTIONS)):
        if name not in _DEVICES and not _OF_SERVER.fullmatch(name):
            for items in _vectors(draft, vm, name, notes):
                template.add(name, Vector(items))
    for disk in vm.spec.vectors("DISK"):
        template.add("DISK", Vector(_disk(disk, new_images.get(int(disk["DISK_ID"])))))
    for name, items in _interfaces(draft, vm, notes, has_ips=has_ips):
        template.add(name, Vector(checks.given(items)))
    for node in vm.spec.vectors("NUMA_NODE") if numa.is_pinned(vm) else ():
        memory_mb = str(int(node["MEMORY"]) // 1024)  # A VM has it in kB.
        template.add("NUMA_NODE", Vector({"TOTAL_CPUS": node["TOTAL_CPUS"], "MEMORY": memory_mb}))
    if config := _backup_config(vm):
        template.add("BACKUP_CONFIG", Vector(config))
    # An owner can put anything into the user template, where hardware has no effect.
    reserved = {*attributes.VECTORS, *attributes.SINGLES, *template.names()}
    for name, value, _ in vm.template:
        if name not in reserved and not _OF_SERVER.fullmatch(name):
            template.add(name, value)
    checks.warn(template, *notes)
    return template


def _without_nics(vm: Vm) -> Vm:
    """Return a copy of the VM without NICs, NIC aliases and PCI NICs."""
    kept = (
        attribute
        for attribute in vm.spec
        if attribute.name not in ("NIC", "NIC_ALIAS")
        and not (
            attribute.name == "PCI"
            and isinstance(attribute.value, Vector)
            and pci.is_nic(attribute.value)
        )
    )
    return replace(vm, spec=Template.stored(kept))


def _positions(vm: Vm, kind: str) -> dict[str, int]:
    """Map each DISK_ID or NIC_ID to the ID in a new VM, which numbers its devices without gaps."""
    return {device[f"{kind}_ID"]: position for position, device in enumerate(vm.spec.vectors(kind))}


def _vectors(draft: Draft, vm: Vm, name: str, notes: list[str]) -> Iterator[dict[str, str]]:
    """Yield the template's items for each vector ``name`` of the VM, such as OS or CONTEXT.

    Items that the server generated are left out, and the defaults that the VM was created with are
    added. Warnings are appended to ``notes``.
    """
    pinned = hardware.pinned_defaults(vm, name)  # The installed guest depends on them.
    generated = _ITEMS_OF_SERVER.get(name)
    for vector in vm.spec.vectors(name) or [Vector()]:
        items = pinned | {
            key: value
            for key, value in vector.items()
            if not (generated and generated.fullmatch(key))
        }
        if name == "OS":
            if hardware.has_former_default(vm):
                items["MACHINE"] = "pc"
            items["BOOT"] = ",".join(_boot(vm))
            for key in ("KERNEL", "INITRD"):
                if oid := vector.get(f"{key}_DS_ID"):
                    items |= {key: "", f"{key}_DS": f"$FILE[IMAGE_ID={oid}]"}
        elif name == "GRAPHICS" and checks.is_yes(items, "RANDOM_PASSWD"):
            items["PASSWD"] = ""
        elif name == "CONTEXT" and items:
            items = _context(draft, vm, items, notes)
            prefix = "sd" if hardware.SCSI_CONTEXT in hardware.section(vm, "OS") else "hd"
            if hardware.is_q35(vm) and not items.get("TARGET", "").startswith(prefix):
                items["DEV_PREFIX"] = prefix  # The TARGET alone would suggest the other bus.
        if items := checks.given(items):
            yield items


def _boot(vm: Vm) -> list[str]:
    """Return the entries of the template's OS/BOOT, such as ``disk0``, with the new device IDs.

    They are sorted by each device's ORDER, because an ID in the VM's own OS/BOOT may now belong to
    another device. Without any ORDER the list is empty, unless the VM has recorded the disks that
    it had before an attach. Then it has the first of those hard disks, and the first CD-ROM.
    """
    ordered = sorted(
        (int(device["ORDER"]), f"{kind.lower()}{at}")
        for kind in ("DISK", "NIC")
        for at, device in enumerate(vm.spec.vectors(kind))
        if "ORDER" in device
    )
    if ordered or hardware.BOOT_DISKS not in hardware.section(vm, "OS"):
        return [name for _, name in ordered]
    # A disk that was attached later must not come first now.
    former = hardware.section(vm, "OS")[hardware.BOOT_DISKS].split()
    vm_disks = vm.spec.vectors("DISK")
    ranked = sorted(range(len(vm_disks)), key=lambda at: vm_disks[at]["DISK_ID"] not in former)
    fixed = [
        at
        for at in ranked
        if vm_disks[at]["DISK_ID"] in former and not disks.is_cdrom(vm_disks[at])
    ]
    cdroms = [at for at in ranked if disks.is_cdrom(vm_disks[at])]
    return [f"disk{at}" for at in (fixed[0], *cdroms[:1])] if fixed else []


def is_system(call: Call, vm: Vm, disk: Mapping[str, str]) -> bool:
    """Return True if the disk's image is of type OS.

    If the image has been deleted, return True only if the disk has the lowest TARGET letter among
    the VM's disks that have an image and are no CD-ROM.
    """
    if "IMAGE_ID" not in disk:
        return False
    if image := images.Image.load(call.reader, int(disk["IMAGE_ID"])):
        return image.type == images.Type.OS
    fixed = (
        other
        for other in vm.spec.vectors("DISK")
        if "IMAGE_ID" in other and not disks.is_cdrom(other)
    )
    return disk == min(fixed, key=lambda other: other.get("TARGET", "")[2:], default=None)


def _context(draft: Draft, vm: Vm, items: dict[str, str], notes: list[str]) -> dict[str, str]:
    """Return the template's CONTEXT for the VM's context ``items``.

    With NETWORK = YES, the generated ETHn_ variables are left out, and the user's own are
    renumbered. FILES_DS is rewritten in ``items`` to name images by ID; if they are unknown, a
    warning is appended to ``notes``. A host name that is the VM's name becomes that of the new VM.
    """
    for key in _HOST_NAMES:
        if vm.name and f"{items.get(key)}.".startswith(f"{vm.name}.") and key in items:
            items[key] = "$NAME" + items[key].removeprefix(vm.name)
    if items.get("FILES_DS"):
        files = (
            file for file in vm.spec.vectors(file_images.VECTOR) if file.get("USE") == "CONTEXT"
        )
        items["FILES_DS"] = " ".join(f"$FILE[IMAGE_ID={file['IMAGE_ID']}]" for file in files)
        if not items["FILES_DS"] and "/" in hardware.section(vm, "CONTEXT")["FILES_DS"]:
            notes.append("CONTEXT/FILES_DS is left out: the backup does not name its images.")
    if not context.describes_nics(vm):
        return items
    kept = {key: value for key, value in items.items() if not _OF_INTERFACE.fullmatch(key)}
    with suppress(Failure, KeyError):  # Without its network, a NIC's settings cannot be told apart.
        generated = context.network_items(draft, vm)
        positions = _positions(vm, "NIC")
        for key, value in items.items():
            match = _OF_INTERFACE.fullmatch(key)
            if match and match[1] in positions and not generated.get(key) and _is_setting(match[2]):
                kept[f"ETH{positions[match[1]]}_{match[2]}"] = value
    return kept


def _is_setting(key: str) -> bool:
    """Return True if a context variable ``ETHn_<key>`` may be copied into the template.

    That excludes the addresses IP, IP6 and MAC, and keys that start with ALIAS or VROUTER.
    """
    return key not in ("IP", "IP6", "MAC") and not key.startswith(("ALIAS", "VROUTER"))


def _disk(disk: Vector, image_id: int | None) -> dict[str, str]:
    """Return the template's DISK for a VM's disk, using the image ``image_id`` if one is given."""
    items = checks.given(disk, without=_OF_DISK)
    if image_id is None and "IMAGE_ID" not in disk:
        return checks.given(items, without=("DRIVER", "TM_MAD_SYSTEM"))
    if image_id is not None or disk.get("SIZE") == disk.get("ORIGINAL_SIZE"):
        items.pop("SIZE", None)
    named = disk["IMAGE_ID"] if image_id is None else str(image_id)
    return checks.given(items, without=_OF_IMAGE) | {"IMAGE_ID": named}


def _interfaces(
    draft: Draft, vm: Vm, notes: list[str], *, has_ips: bool
) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield (attribute name, items) for each NIC, NIC_ALIAS and PCI of the template.

    ``has_ips`` keeps their addresses. Warnings about security groups are appended to ``notes``.
    """

    def request(nic: Vector) -> dict[str, str]:
        """Return the items that request the same NIC again, with a generated NAME blanked."""
        items = nic_requests.build(draft.call, vm, nic, has_ip=has_ips)
        return items | {"NAME": ""} if _GENERATED_NAME.fullmatch(items.get("NAME", "")) else items

    names = {}
    for at, nic in enumerate(vm.spec.vectors("NIC")):
        items = hardware.pinned_defaults(vm, "NIC") | request(nic)
        names[nic["NIC_ID"]] = items.get("NAME") or f"NIC{at}"
        if "NETWORK_ID" in nic:
            groups, lacking = nic_requests.groups(
                draft.call, at, nic, hardware.section(vm, "NIC_DEFAULT")
            )
            items = {key: text for key, text in items.items() if key not in groups} | checks.given(
                groups
            )
            notes += lacking + nic_requests.link_warnings(draft.call, at, nic)
        yield "NIC", items
    for alias in vm.spec.vectors("NIC_ALIAS"):
        items = checks.given(request(alias), without=(*filtering.FIELDS, INHERITED))
        yield "NIC_ALIAS", items | {"PARENT": names.get(alias.get("PARENT_ID", ""), "")}
    for device in vm.spec.vectors("PCI"):
        keys = device.get(pci.SELECTED_BY, "VENDOR,DEVICE,CLASS").split(",")
        items = {key: device[key] for key in keys if key in device}
        if pci.is_nic(device):
            items |= checks.given(request(device), without=(*pci.OF_DEVICE, *filtering.FIELDS))
        yield "PCI", items


def _backup_config(vm: Vm) -> dict[str, str]:
    """Return the template's BACKUP_CONFIG, with DISK_IDS renumbered for a new VM."""
    config = {
        key: value for key, value in vm.backups.config.items() if key in backup_settings.FIELDS
    }
    positions = _positions(vm, "DISK")
    chosen = (
        positions[str(disk_id)] for disk_id in vm.backups.disk_ids if str(disk_id) in positions
    )
    return checks.given(config | {"DISK_IDS": ",".join(map(str, chosen))})
