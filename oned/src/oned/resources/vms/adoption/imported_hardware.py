"""Keeps the hardware that a guest of OpenNebula knows, for its next boots.

OpenNebula takes what a template leaves open from files on its front-end, and leaves bus addresses
to libvirt. So the only record is the domain's XML on the host.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from posixpath import basename
from uuid import UUID

from lxml import etree
from lxml.etree import _Element as Node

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
_POLICIES = {"require": "", "force": "", "disable": "-", "forbid": "-"}
_NUMBER_MAX = 99


def keep(vm: Vm, definition: str, *, keeps_cpu: bool = True) -> None:
    """Store the hardware of a domain. An XML that cannot be read changes nothing."""
    try:
        domain = etree.fromstring(definition.encode(), _PARSER)
    except etree.XMLSyntaxError:
        return
    with suppress(ValueError):
        hardware.set_item(vm, "OS", "UUID", str(UUID(domain.findtext("uuid", ""))))
    found = _defaults(domain)
    hardware.store_defaults(vm, {it: fields.valid_items(PINNED[it], found[it]) for it in found})
    if keeps_cpu:
        _keep_cpu(vm, domain)
    for nic in vm.spec.vectors("NIC"):
        if (node := _interface(domain, nic.get("MAC", ""))) is not None and "MODEL" not in nic:
            model = fields.NIC["MODEL"].read(_value(node, "model/@type") or "rtl8139", "virtio")
            records.edit(vm, "NIC", int(nic["NIC_ID"]), MODEL="" if model == "virtio" else model)
    if (variables := basename(domain.findtext("os/nvram", ""))).endswith(firmware.FORMER_SUFFIX):
        firmware.keep_variables(vm, variables)
    _keep_addresses(vm, domain)


def _defaults(domain: Node) -> dict[str, dict[str, str]]:
    """The machine's version is left open, as in OpenNebula: hosts drop old ones."""
    machine = _value(domain, "os/type/@machine")
    family = next((it for it in ("q35", "virt") if it in machine), "")
    is_sata = domain.xpath(
        "devices/disk[@device='disk']/target[@bus='sata'][starts-with(@dev,'sd')]"
    )
    system = {
        "ARCH": _value(domain, "os/type/@arch"),
        "MACHINE": family,
        "SD_DISK_BUS": "sata" if is_sata else "",
        "FIRMWARE": "UEFI" if _value(domain, "os/@firmware") else domain.findtext("os/loader", ""),
    }
    features = {key: BOOLEAN.format(domain.find(it) is not None) for key, it in _SWITCHES.items()}
    # On pc, a new video device would take the slot of the first NIC.
    has_video = bool(family or domain.xpath("devices/video | devices/graphics"))
    video = {} if has_video else {"TYPE": "none"}
    return {"OS": checks.given(system), "FEATURES": features, "VIDEO": video}


def _keep_cpu(vm: Vm, domain: Node) -> None:
    """A running domain shows host-model as a named model with features added and removed."""
    mode = _value(domain, "cpu/@mode")
    model = fields.CPU_MODEL.read(mode if "host" in mode else domain.findtext("cpu/model", ""), "")
    if model not in ("", "qemu64", "qemu32") and "MODEL" not in hardware.section(vm, "CPU_MODEL"):
        hardware.set_item(vm, "CPU_MODEL", "MODEL", model)
        flags = ",".join(
            _POLICIES[policy] + it.get("name", "")
            for it in domain.iterfind("cpu/feature")
            if (policy := it.get("policy", "require")) in _POLICIES
        )
        if fields.CPU_FEATURES.read(flags, ()):
            hardware.set_item(vm, "CPU_MODEL", "FEATURES", flags)


def _keep_addresses(vm: Vm, domain: Node) -> None:
    named = dict(_devices(vm, domain))
    others = [it for it in domain.iterfind("devices/*") if it not in named.values()]
    named |= {f"other{number}": it for number, it in enumerate(others)}
    seen: Layout = {key: at for key, it in named.items() if (at := _address(vm, domain, it))}
    if domain.find("devices/memballoon/address") is not None:
        bus_addresses.store_seen(vm, seen)
        return
    # A guest that is off. libvirt has placed the bridge of q35 first, and the NICs next.
    bridges = domain.findall("devices/controller[@model='pcie-to-pci-bridge']")
    nics = [bus_addresses.name("NIC", nic) for nic in vm.spec.vectors("NIC")]
    controllers = [bus_addresses.SCSI] if bus_addresses.SCSI in named else []
    bus_addresses.store_seen(vm, seen, [*["bridge0"] * len(bridges), *nics, *controllers])


def _devices(vm: Vm, domain: Node) -> Iterator[tuple[str, Node]]:
    """Yield the domain's devices by their keys in a layout."""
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
    """None for a device of the chipset, and for one in a place that a layout cannot express."""
    try:
        at = {
            key: int(_value(device, f"address/@{key}") or "0", 0)
            for key in ("bus", "slot", "controller", "target", "unit")
        }
    except ValueError:
        return None
    found = None
    bus = _value(device, "target/@bus") or "scsi"
    if _value(device, "address/@type") == "drive":
        port = at["controller"] * bus_addresses.SATA_PORTS + at["unit"]
        if bus == "sata" or (bus == "scsi" and not port):
            found = Address(bus, port or at["target"])
    elif not hardware.is_express(vm):
        found = Address("pci", at["slot"]) if at["slot"] > 1 and not at["bus"] else None
    elif domain.xpath("devices/controller[@model='pcie-root-port'][@index=$n]", n=at["bus"]):
        found = Address("pci", at["bus"])
    return found if found and 0 <= found.number <= _NUMBER_MAX else None


def _interface(domain: Node, mac: str) -> Node | None:
    found = domain.iterfind("devices/interface")
    return next((it for it in found if _value(it, "mac/@address").lower() == mac.lower()), None)


def _value(node: Node, path: str) -> str:
    return str(node.xpath(f"string({path})"))
