"""Makes guests work under the AppArmor profile that libvirt generates, without extra rules.

libvirt's virt-aa-helper grants the real paths of the files in the domain's XML. It appends the
target of a block job, and regenerates the profile from the XML when such a job ends.
"""

from __future__ import annotations

import os
import tempfile
from contextlib import suppress
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.linux import disk_files, libvirt
from oned.agent.system import Lock

_LIBVIRT_STATE = "/var/lib/libvirt/qemu"
"""libvirt gives this directory to QEMU's user."""
_BACKING = ("full-backing-filename", "backing-filename-format")
_CHAIN_MAX = 200
"""The longest chain of backing files, as in libvirt."""


def is_confined(domain: ET.Element) -> bool:
    return domain.find("seclabel[@model='apparmor']") is not None


def granted_socket(name: str) -> str:
    """Return a socket path that AppArmor lets only the domain ``name`` use, for its TPM emulator.

    Return "" if the agent cannot write to libvirt's state directory. The profile omits the socket
    of an external TPM, but allows this former monitor socket, which libvirt no longer uses.
    """
    is_ours = os.access(_LIBVIRT_STATE, os.W_OK)
    return f"{_LIBVIRT_STATE}/domain-{name}/monitor.sock" if is_ours else ""


def reopens_mirror(disk: ET.Element) -> bool:
    """Return True if QEMU reopens the target of this disk's block copy by its path when it pivots.

    That is so if the disk is read-only or not qcow2. The profile must then still allow that path.
    """
    return disk.find("driver[@type='qcow2']") is None or disk.find("readonly") is not None


async def renew_profile(domain: ET.Element, lock: Lock) -> None:
    """Make libvirt regenerate a confined domain's profile for the current paths of its disks.

    libvirt has no call for that. So this starts a block copy that QEMU refuses, and libvirt's
    clean-up rewrites the profile. Nothing happens unless some disk has a source and no block copy.
    """
    idle = [disk for disk in domain.iterfind("devices/disk[source]") if disk.find("mirror") is None]
    devices = [target.attrib["dev"] for disk in idle for target in disk.iterfind("target")]
    if is_confined(domain) and devices:
        with tempfile.NamedTemporaryFile() as empty, suppress(Failed):
            copy = (domain.findtext("uuid", ""), devices[0], empty.name, "--format=qcow2")
            await libvirt.change(
                "blockcopy", *copy, "--reuse-external", lock=lock, outlives_agent=True
            )


async def name_backing_files(xml: str) -> str:
    """Return a domain's XML with the backing files of its disks added, if it is confined.

    libvirt leaves the chains that it has detected out of a saved domain. virt-aa-helper would then
    read the files' headers, which its own profile forbids.
    """
    domain = ET.fromstring(xml)  # noqa: S314 (written by libvirt)
    disks = domain.findall("devices/disk/source[@file]/..") if is_confined(domain) else []
    incomplete = [it for it in disks if it.find("backingStore") is None]
    for disk in incomplete:
        path = "".join(it.attrib["file"] for it in disk.iterfind("source"))
        disk_format = "".join(it.get("type", "") for it in disk.iterfind("driver"))
        await _add_chain(disk, path, disk_format)
    return ET.tostring(domain, encoding="unicode") if incomplete else xml


async def _add_chain(layer: ET.Element, path: str, disk_format: str) -> None:
    """Add nested ``<backingStore>`` elements to ``layer`` for the backing files of ``path``."""
    for _ in range(_CHAIN_MAX):
        info = await disk_files.image_info(path, disk_format) if disk_format == "qcow2" else {}
        path, disk_format = (info.get(key, "") for key in _BACKING)
        if path and not disk_format:
            return  # libvirt decides whether it is safe to probe that file.
        layer = ET.SubElement(layer, "backingStore")
        if not path:
            return
        layer.set("type", "file")
        ET.SubElement(layer, "format", type=disk_format)
        ET.SubElement(layer, "source", file=path)


def fit_nic(domain: ET.Element, xml: str) -> str:
    """Return the XML of a NIC to hotplug, with vhost-net turned off if the profile forbids it.

    The profile allows vhost-net only if another NIC of the domain uses it.
    """
    nic = ET.fromstring(xml)  # noqa: S314 (written by the leader)
    is_granted = any(map(_uses_vhost, domain.iterfind("devices/interface")))
    if is_granted or domain.get("type") != "kvm" or not (is_confined(domain) and _uses_vhost(nic)):
        return xml
    (driver,) = nic.findall("driver") or [ET.SubElement(nic, "driver")]
    driver.set("name", "qemu")
    return ET.tostring(nic, encoding="unicode")


def _uses_vhost(nic: ET.Element) -> bool:
    is_virtio = any(it.get("type", "").startswith("virtio") for it in nic.iterfind("model"))
    return is_virtio and nic.find("driver[@name='qemu']") is None
