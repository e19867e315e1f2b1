"""Copies an imported VM's hardware from its libvirt domain, so that later boots use the same.

OpenNebula takes what a template leaves open from files on its front-end, and leaves bus addresses
to libvirt. So the only record is the domain's XML on the host.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from uuid import UUID

from lxml import etree
from lxml.etree import _Element as Node

from oned.agent.protocol.adoption import former_variables
from oned.model.common import checks
from oned.resources.settings.vm_settings import fields
from oned.resources.settings.vm_settings.defaults import PINNED
from oned.resources.vms import bus_addresses
from oned.resources.vms.bus_addresses import Address, Layout
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import disks
from oned.template.types import BOOLEAN

_PARSER = etree.XMLParser(resolve_entities=False, no_network=True)
_SWITCHES = {
    "ACPI": "features/acpi",
    "APIC": "features/apic",
    "PAE": "features/pae",
    "HYPERV": "features/hyperv",
    "LOCALTIME": "clock[@offset='localtime']",
    "GUEST_AGENT": "devices/channel/target[@name='org.qemu.guest_agent.0']",
}
_COUNTS = {
    "IOTHREADS": "iothreads",
    "VIRTIO_SCSI_QUEUES": "devices/controller[@type='scsi']/driver/@queues",
}
_POLICIES = {"require": "", "force": "", "disable": "-", "forbid": "-"}
_NUMBER_MAX = 99
_TPM = "devices/tpm[backend/@type='emulator']"
_RAW_TPM = re.compile(r"""<backend\s[^>]*\btype\s*=\s*["']emulator""")
_SECURE_BOOT = "os/loader[@secure='yes'] | os/firmware/feature[@name='secure-boot'][@enabled='yes']"


def parse(definition: str) -> Node | None:
    """Parse a domain's XML, or return None if it is malformed or empty."""
    try:
        return etree.fromstring(definition.encode(), _PARSER)
    except etree.XMLSyntaxError:
        return None


def keep(vm: Vm, definition: str, *, keeps_cpu: bool = True) -> None:
    """Copy the hardware in the domain XML ``definition`` into ``vm.spec``.

    That covers the UUID, machine, firmware, TPM, features, NIC models and bus addresses, and
    with ``keeps_cpu`` the CPU model. Malformed XML changes nothing.
    """
    if (domain := parse(definition)) is None:
        return
    with suppress(ValueError):
        hardware.set_item(vm, "OS", "UUID", str(UUID(domain.findtext("uuid", ""))))
    defaults = _defaults(domain)
    if (tpm := _value(domain, f"{_TPM}/@model")) and not has_raw_tpm(vm):
        defaults["TPM"] = {"MODEL": tpm}
    hardware.store_defaults(
        vm,
        {section: fields.valid_items(PINNED[section], defaults[section]) for section in defaults},
    )
    if keeps_cpu:
        _keep_cpu(vm, domain)
    for nic in vm.spec.vectors("NIC"):
        if (node := _interface(domain, nic.get("MAC", ""))) is not None and "MODEL" not in nic:
            model = fields.NIC["MODEL"].read(_value(node, "model/@type") or "rtl8139", "virtio")
            records.edit(vm, "NIC", int(nic["NIC_ID"]), MODEL="" if model == "virtio" else model)
    if variables := former_variables(domain)[1]:
        firmware.keep_variables(vm, variables)
    _keep_addresses(vm, domain)


def has_raw_tpm(vm: Vm) -> bool:
    """Return True if the VM's own RAW XML has an emulated TPM, which libvirt keeps running."""
    return bool(_RAW_TPM.search(hardware.section(vm, "RAW").get("DATA", "")))


def loss(vm: Vm, definition: str) -> str:
    """Return why the next boot could not have the firmware of the domain's XML, or ""."""
    domain = parse(definition)
    if domain is None or not former_variables(domain)[1] or hardware.firmware(vm) != "BIOS":
        return ""
    loader = _defaults(domain)["OS"].get("FIRMWARE", "")
    is_raw = "<loader" in hardware.section(vm, "RAW").get("DATA", "")
    if is_raw or (loader and fields.valid_items(PINNED["OS"], {"FIRMWARE": loader})):
        return ""
    return (
        f"Its UEFI firmware {loader} cannot be kept. Shut the guest down, install the firmware as"
        " /usr/share/OVMF/OVMF_CODE*.fd, and name that in its directory's last deployment file"
    )


def _defaults(domain: Node) -> dict[str, dict[str, str]]:
    """Return the items of OS, FEATURES and VIDEO that describe a domain, by attribute name.

    The machine type's version is left open, as in OpenNebula: hosts drop old ones.
    """
    machine = _value(domain, "os/type/@machine")
    family = next((name for name in ("q35", "virt") if name in machine), "")
    is_sata = domain.xpath(
        "devices/disk[@device='disk']/target[@bus='sata'][starts-with(@dev,'sd')]"
    )
    loader = domain.findtext("os/loader", "").strip()
    # Once libvirt up to 9.1 has chosen a firmware, only its name tells.
    is_secure = domain.xpath(_SECURE_BOOT) or loader.endswith(hardware.SECURE_LOADERS)
    system = {
        "ARCH": _value(domain, "os/type/@arch"),
        "MACHINE": family,
        "SD_DISK_BUS": "sata" if is_sata else "",
        "FIRMWARE": "UEFI" if _value(domain, "os/@firmware") == "efi" else loader,
        "FIRMWARE_SECURE": "YES" if is_secure else "",
    }
    features = {
        key: BOOLEAN.format(domain.find(path) is not None) for key, path in _SWITCHES.items()
    }
    features |= checks.given({key: _value(domain, path) for key, path in _COUNTS.items()})
    # On pc, a new video device would take the slot of the first NIC.
    has_video = bool(family or domain.xpath("devices/video | devices/graphics"))
    model = _value(domain, "devices/video/model/@type") if has_video else "none"
    video = checks.given({"TYPE": model})
    return {"OS": checks.given(system), "FEATURES": features, "VIDEO": video}


def _keep_cpu(vm: Vm, domain: Node) -> None:
    """Copy the domain's CPU model and features into CPU_MODEL, unless the VM names a model.

    QEMU's default models are not copied. A running domain shows host-model as a named model with
    features added and removed.
    """
    mode = _value(domain, "cpu/@mode")
    model = fields.CPU_MODEL.read(mode if "host" in mode else domain.findtext("cpu/model", ""), "")
    if model not in ("", "qemu64", "qemu32") and "MODEL" not in hardware.section(vm, "CPU_MODEL"):
        hardware.set_item(vm, "CPU_MODEL", "MODEL", model)
        flags = ",".join(
            _POLICIES[policy] + feature.get("name", "")
            for feature in domain.iterfind("cpu/feature")
            if (policy := feature.get("policy", "require")) in _POLICIES
        )
        if fields.CPU_FEATURES.read(flags, ()):
            hardware.set_item(vm, "CPU_MODEL", "FEATURES", flags)


def _keep_addresses(vm: Vm, domain: Node) -> None:
    """Store the bus addresses of the domain's devices in the VM, and derive the missing ones."""
    named = dict(_devices(vm, domain))
    others = [device for device in domain.iterfind("devices/*") if device not in named.values()]
    named |= {f"other{number}": device for number, device in enumerate(others)}
    seen: Layout = {
        key: address for key, device in named.items() if (address := _address(vm, domain, device))
    }
    if domain.find("devices/memballoon/address") is not None:
        bus_addresses.store_seen(vm, seen)
        return
    # A guest that is off. libvirt has placed the bridge of q35 first, and the NICs next.
    bridges = domain.findall("devices/controller[@model='pcie-to-pci-bridge']")
    nics = [bus_addresses.name("NIC", nic) for nic in vm.spec.vectors("NIC")]
    controllers = [bus_addresses.SCSI] if bus_addresses.SCSI in named else []
    bus_addresses.store_seen(vm, seen, [*(["bridge0"] if bridges else []), *nics, *controllers])


def _devices(vm: Vm, domain: Node) -> Iterator[tuple[str, Node]]:
    """Yield (key, XML element) for each device that has a key in ``bus_addresses``, like
    ``nic0``.
    """
    for nic in vm.spec.vectors("NIC"):
        if (node := _interface(domain, nic.get("MAC", ""))) is not None:
            yield bus_addresses.name("NIC", nic), node
    drives = {_value(it, "target/@dev"): it for it in domain.iterfind("devices/disk")}
    for disk in disks.with_context(vm):
        node = drives.get(disk["TARGET"])
        if node is not None and _value(node, "target/@bus") in ("", disks.bus(vm, disk)):
            yield bus_addresses.name("DISK", disk), node
    hostdevs = domain.iterfind("devices/hostdev")
    for device, node in zip(vm.spec.vectors("PCI"), hostdevs, strict=False):
        yield bus_addresses.name("PCI", device), node
    for node in domain.iterfind("devices/controller"):
        key = f"{node.get('type')}{node.get('index', '0')}"
        if (
            key in (bus_addresses.SCSI, bus_addresses.SERIAL, bus_addresses.USB)
            or node.get("type") == "sata"
        ):
            yield key, node
    for node in domain.iterfind("devices/memballoon"):
        yield bus_addresses.BALLOON, node


def _address(vm: Vm, domain: Node, device: Node) -> Address | None:
    """Return the bus address of a device in the domain's XML.

    Returns None if it has none, belongs to the chipset, or is in a place that ``Address`` cannot
    express.
    """
    try:
        numbers = {
            key: int(_value(device, f"address/@{key}") or "0", 0)
            for key in ("bus", "slot", "controller", "target", "unit")
        }
    except ValueError:
        return None
    address = None
    bus = _value(device, "target/@bus") or "scsi"
    if _value(device, "address/@type") == "drive":
        port = numbers["controller"] * bus_addresses.SATA_PORTS + numbers["unit"]
        if bus == "sata" or (bus == "scsi" and not port):
            address = Address(bus, port or numbers["target"])
    elif not hardware.is_express(vm):
        address = (
            Address("pci", numbers["slot"]) if numbers["slot"] > 1 and not numbers["bus"] else None
        )
    elif domain.xpath("devices/controller[@model='pcie-root-port'][@index=$n]", n=numbers["bus"]):
        address = Address("pci", numbers["bus"])
    return address if address and 0 <= address.number <= _NUMBER_MAX else None


def _interface(domain: Node, mac: str) -> Node | None:
    """Return the domain's interface element with this MAC address, or None."""
    interfaces = domain.iterfind("devices/interface")
    return next(
        (node for node in interfaces if _value(node, "mac/@address").lower() == mac.lower()), None
    )


def _value(node: Node, path: str) -> str:
    """Return the text at an XPath below ``node``, or "" if nothing matches."""
    return str(node.xpath(f"string({path})"))
