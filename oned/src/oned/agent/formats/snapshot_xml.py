"""Writes and adapts libvirt's XML description of a system snapshot (a guest's memory and disks).

The description is kept in ``<name>.xml`` beside the disks. In this module, ``saved`` is the domain
in the snapshot, and ``present`` is the domain as it is defined now.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.protocol.links import CLOSED_VLAN

_OF_THE_HOST = {
    ".": ("cputune", "numatune", "seclabel"),
    "os": ("kernel", "initrd"),
    "devices": ("emulator", "disk", "interface", "graphics", "tpm"),
}
"""Elements with paths, ports, passwords or limits. A revert keeps them as they are now."""
_SPICE = "devices/graphics[@type='spice']"


def describe(name: str, time: int, domain_xml: str, memory: str) -> str:
    """Return the ``domainsnapshot`` XML for a running domain, without its graphics passwords.

    ``memory`` is the VM's MEMORY. It is stored too, because the size of the balloon in the XML
    depends on the guest.
    """
    snapshot = ET.Element("domainsnapshot")
    for tag, text in (("name", name), ("state", "running"), ("creationTime", str(time))):
        ET.SubElement(snapshot, tag).text = text
    ET.SubElement(snapshot, "description").text = memory
    ET.SubElement(snapshot, "memory", snapshot="internal")
    snapshot.append(_parse(domain_xml))
    for graphics in snapshot.iter("graphics"):
        graphics.attrib.pop("passwd", None)
    return ET.tostring(snapshot, encoding="unicode")


def domain_of(snapshot_xml: str) -> str:
    """Return the domain's XML from a snapshot, or ``<domain/>`` if it is missing or damaged."""
    with suppress(Failed):
        for domain in _parse(snapshot_xml).iterfind("domain"):
            return ET.tostring(domain, encoding="unicode")
    return "<domain/>"


def cpu_of(domain_xml: str) -> str:
    """Return a domain's CPU model and required features, such as "Nehalem +aes +pcid"."""
    domain = _parse(domain_xml)
    required = domain.iterfind("cpu/feature[@policy='require']")
    features = sorted(feature.get("name", "") for feature in required)
    return " +".join([domain.findtext("cpu/model", ""), *features])


def creation_time(snapshot_xml: str) -> int:
    return int(_parse(snapshot_xml).findtext("creationTime", "0"))


def qcow2_files(domain_xml: str) -> dict[str, str]:
    """Return the path of each writable qcow2 file, by the disk's target name, such as ``vda``.

    Only these disks can have snapshots.
    """
    return {
        name: _value(disk, "source", "file")
        for name, disk in _writable(_parse(domain_xml)).items()
        if (disk.get("type"), _value(disk, "driver", "type")) == ("file", "qcow2")
    }


def check_loadable(domain_xml: str, memory_disk: str) -> None:
    """Raise ``Failed`` if a revert could not load guest memory from ``memory_disk``, such as
    ``vda``.

    That is the case if another writable disk precedes it on the same bus, because QEMU reads the
    memory from the first one.
    """
    _put_first(_parse(domain_xml), memory_disk)


def for_revert(snapshot_xml: str, domain_xml: str, memory: str, memory_disk: str = "") -> str:
    """Return the snapshot's XML with the present domain's host-specific paths, ports and limits.

    ``memory`` is the VM's present MEMORY, and ``memory_disk`` is the disk with the saved memory.

    Raises:
        Failed: the guest would get resources that the VM no longer has, or lose new ones, or QEMU
            could not load the snapshot.
    """
    snapshot = _parse(snapshot_xml)
    present = _parse(domain_xml)
    (saved,) = snapshot.iterfind("domain")
    then = {"MEMORY": snapshot.findtext("description", memory), **_resources(saved)}
    now = {"MEMORY": memory, **_resources(present)}
    for name, former in then.items():
        if former != now[name]:
            raise Failed(
                f"The snapshot has {name} {former or 'none'}, but the VM has"
                f" {now[name] or 'none'}. Undo that change first"
            )
    if saved.find(_SPICE) is not None and present.find(_SPICE) is None:
        raise Failed("The snapshot has SPICE graphics, but the VM has not. Undo that change first")
    _check_machine(saved, present)
    _start_with_all_vcpus(saved)
    _keep_hardware(saved, present)
    _keep_io_threads(saved, present)
    _put_first(present, memory_disk)
    for path, tags in _OF_THE_HOST.items():
        for old, new in zip(saved.iterfind(path), present.iterfind(path)):
            old[:] = [child for child in old if child.tag not in tags] + [
                child for child in new if child.tag in tags
            ]
    return ET.tostring(snapshot, encoding="unicode")


def with_closed_taps(domain_xml: str, taps: Collection[str]) -> str:
    """Return the domain's XML with the VLANs of ``taps`` replaced by the unused ``CLOSED_VLAN``.

    This keeps libvirt from putting the taps into their real VLANs if it recreates them. A guest
    that was started before its network was filtered has those VLANs in its definition.
    """
    domain = _parse(domain_xml)
    for nic in domain.iterfind("devices/interface"):
        if _value(nic, "target", "dev") in taps:
            nic[:] = [it for it in nic if it.tag != "vlan"]
            ET.SubElement(ET.SubElement(nic, "vlan", trunk="yes"), "tag", id=str(CLOSED_VLAN))
    return ET.tostring(domain, encoding="unicode")


def _check_machine(saved: ET.Element, present: ET.Element) -> None:
    """Raise ``Failed`` if the snapshot's machine type is newer than the present domain's.

    An older QEMU would fail to start, after libvirt has destroyed the guest.
    """
    names = [_value(it, "os/type", "machine") for it in (saved, present)]
    then, now = (re.search(r"(\d+)\.(\d+)", it) for it in names)
    if then and now and [*map(int, then.groups())] > [*map(int, now.groups())]:
        raise Failed(
            f"The snapshot has the machine type {names[0]}, but the guest has {names[1]}."
            " Boot the VM on a host with the newer QEMU first"
        )


def _start_with_all_vcpus(saved: ET.Element) -> None:
    """Edit ``saved`` so that QEMU starts with all its vCPUs, if some were hotplugged.

    libvirt would add removable vCPUs only after QEMU has loaded the snapshot, which needs them. By
    default, storage gets one queue for each vCPU that QEMU starts with, so the former number of
    queues is set explicitly.
    """
    if saved.find("vcpus/vcpu[@enabled='yes'][@hotpluggable='yes']") is None:
        return
    queues = len(saved.findall("vcpus/vcpu[@hotpluggable='no']"))
    for path in ("disk/target[@bus='virtio']/..", "controller[@model='virtio-scsi']"):
        for device in saved.iterfind(f"devices/{path}"):
            _driver(device).attrib.setdefault("queues", str(queues))
    saved[:] = [it for it in saved if it.tag != "vcpus"]


def _put_first(domain: ET.Element, memory_disk: str) -> None:
    """Reorder the devices of ``domain`` so that ``memory_disk``, if given, is opened first.

    QEMU saves memory to the writable disk that it opened first, and loads it from there too. After
    a hotplug, a new QEMU may begin with another disk. libvirt keeps the order of buses, but sorts
    the disks of each bus by name, so raise ``Failed`` if another one comes first on the same bus.
    """
    if not memory_disk:
        return
    buses = {name: _value(disk, "target", "bus") for name, disk in _writable(domain).items()}
    first = next(name for name, bus in buses.items() if bus == buses[memory_disk])
    if first != memory_disk:
        raise Failed(
            f"QEMU saved the memory in {memory_disk}, but would look for it in {first}, which was"
            " attached later. Suspend and resume the VM, then take a new snapshot"
        )
    (devices,) = domain.iterfind("devices")
    devices[:] = sorted(devices, key=lambda device: _value(device, "target", "bus") != buses[first])


def _keep_io_threads(saved: ET.Element, present: ET.Element) -> None:
    """Raise the number of I/O threads in ``saved`` to that of ``present``, if that is higher.

    Both the saved controllers and the present disks refer to threads.
    """
    if int(present.findtext("iothreads", "0")) > int(saved.findtext("iothreads", "0")):
        saved[:] = [it for it in saved if it.tag != "iothreads"] + present.findall("iothreads")


def _keep_hardware(saved: ET.Element, present: ET.Element) -> None:
    """Copy the boot ROM and number of queues of each saved disk and NIC into ``present``.

    QEMU cannot load a guest's memory into devices that differ in these, and OpenNebula may have
    defined the saved ones. If the present devices have a boot order, remove that of ``saved``.
    """
    for kind, tag, key in (("interface", "mac", "address"), ("disk", "target", "dev")):
        former = {_value(device, tag, key): device for device in saved.iterfind(f"devices/{kind}")}
        for new in present.iterfind(f"devices/{kind}"):
            if (old := former.get(_value(new, tag, key))) is None:
                continue
            new[:] = [child for child in new if child.tag != "rom"] + old.findall("rom")
            if (queues := _value(old, "driver", "queues")) != _value(new, "driver", "queues"):
                driver = _driver(new)
                driver.set("queues", queues)
                if not queues:
                    del driver.attrib["queues"]
    if present.find("devices/*/boot") is not None:  # libvirt refuses both ways to order them.
        for system in saved.iterfind("os"):
            system[:] = [child for child in system if child.tag != "boot"]


def _driver(device: ET.Element) -> ET.Element:
    """Return a device's ``driver`` element, and add one if it is missing."""
    (driver,) = device.findall("driver") or [ET.SubElement(device, "driver")]
    return driver


def _writable(domain: ET.Element) -> dict[str, ET.Element]:
    """Return the disks that are not read-only, by target, such as ``vda``."""
    disks = (disk for disk in domain.iterfind("devices/disk") if disk.find("readonly") is None)
    return {_value(disk, "target", "dev"): disk for disk in disks}


def _value(device: ET.Element, tag: str, key: str) -> str:
    """Return the attribute ``key`` of the child element ``tag``, or "" if either is missing."""
    return "".join(it.get(key, "") for it in device.iterfind(tag))


def _resources(domain: ET.Element) -> dict[str, str]:
    """Return a summary of the domain's hardware, such as ``{"vCPUs": "2", ...}``.

    A revert is refused if the summaries of the saved and the present domain differ.
    """

    def devices(kind: str, tag: str, key: str) -> str:
        """Return a sorted, comma-separated list of the domain's ``kind`` devices, such as "disk".

        Each is named by the attribute ``key`` of its child element ``tag``, followed by its PCI
        address, if any.
        """
        descriptions = (
            f"{name.get(key)}{_address(device)}"
            for device in domain.iterfind(f"devices/{kind}")
            for name in device.iterfind(tag)
        )
        return ", ".join(sorted(descriptions))

    return {
        "hypervisor": domain.get("type", ""),
        "memory": f"{domain.findtext('memory')} KiB",
        "vCPUs": "".join(it.get("current", it.text or "") for it in domain.iterfind("vcpu")),
        "disks": devices("disk", "target", "dev"),
        "disk buses": devices("disk", "target", "bus"),
        "NICs": devices("interface", "mac", "address"),
        "NIC models": devices("interface", "model", "type"),
        "host devices": devices("hostdev", ".", "type"),
    }


def _address(device: ET.Element) -> str:
    """Return " at BUS:SLOT" for a device with a PCI address, otherwise ""."""
    address = device.find("address[@type='pci']")
    return "" if address is None else f" at {address.get('bus')}:{address.get('slot')}"


def _parse(xml: str) -> ET.Element:
    """Parse XML, or raise ``Failed`` if it is malformed."""
    try:
        return ET.fromstring(xml)  # noqa: S314 (written by libvirt)
    except ET.ParseError as error:
        raise Failed(f"The snapshot's description is damaged: {error}") from error
