"""A simulated QEMU process: its devices, its open files and its guest's memory."""

from dataclasses import dataclass, replace
from typing import Any
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from proof.sim.cloud import ceph, lvm
from proof.sim.cloud.files import DiskImage, File, FileSystem


def attribute(device: ET.Element, tag: str, name: str) -> str:
    child = device.find(tag)
    return "" if child is None else child.get(name, "")


def target_of(device: ET.Element) -> str:
    return attribute(device, "target", "dev") or attribute(device, "alias", "name")


@dataclass(slots=True)
class Mirror:
    path: str
    file: File
    is_in_sync: bool = False
    is_granted: bool = True


@dataclass(slots=True)
class Migration:
    passes: int = 0
    is_aborted: bool = False


class Domain:
    """Opens the files that its XML names, or raises ``Failed``.

    Attributes:
        counter: the guest's last write, as its memory has it; None after a boot.
        disks: the writable files, by target device.
        commands: the status of each one that its guest agent has started.
        has_locks: whether it holds QEMU's image locks, which a migration passes on.
        migration: the outgoing one that is in progress.
        backup: the backup job that runs; ``has_backed_up`` if the last one has succeeded.
    """

    def __init__(self, xml: str, files: FileSystem, counter: int | None = None) -> None:
        self._root, self._files = ET.fromstring(xml), files
        self.name, self.uuid = self._root.findtext("name", ""), self._root.findtext("uuid", "")
        devices = self._root.find("devices")
        self.devices = ET.SubElement(self._root, "devices") if devices is None else devices
        self.counter = counter
        self.disks: dict[str, File] = {}
        self.mirrors: dict[str, Mirror] = {}
        self.commands: list[dict[str, Any]] = []
        self.has_locks = False
        self.awaits_boot = False
        self.is_frozen = False
        self.backup: object = None
        self.has_backed_up = False
        self.migration: Migration | None = None
        for device in self.devices:
            self.disks |= self.open(device)

    @property
    def xml(self) -> str:
        return ET.tostring(self._root, encoding="unicode")

    @property
    def size(self) -> tuple[int, int]:
        """The vCPUs and the megabytes that its guest has."""
        vcpu, memory = self.node("vcpu"), self._root.findtext("currentMemory")
        return int(vcpu.get("current") or vcpu.text or 0), int(
            memory or self.node("memory").text or 0
        )

    def node(self, path: str) -> ET.Element:
        """Find or create an element of its XML."""
        parent = self._root
        for tag in path.split("/"):
            child = parent.find(tag)
            parent = ET.SubElement(parent, tag) if child is None else child
        return parent

    def count_memory(self, device: ET.Element, sign: int) -> None:
        """Add a memory module to the total, or subtract it."""
        if device.tag == "memory":
            total = self.size[1] + sign * int(device.findtext("target/size", ""))
            self.node("memory").text = str(total)

    def device(self, target: str) -> ET.Element:
        for device in self.devices:
            if target_of(device) == target:
                return device
        raise Failed(f"device not found: no target device {target}")

    def open(self, device: ET.Element) -> dict[str, File]:
        """Open a device's backing chain, and return its entry for ``disks`` if it has one."""
        if device.tag != "disk":
            return {}
        chain = [ceph.open_source(self._files, source) for source in device.iter("source")]
        is_writable = chain and device.get("device", "disk") == "disk"
        return {target_of(device): chain[0]} if is_writable else {}

    def opened(self) -> list[File]:
        """Its disks, and the block devices of its CD-ROMs."""
        sources = self.devices.iterfind("disk[@device='cdrom']/source[@dev]")
        cds = (lvm.follow(self._files, it.attrib["dev"]) for it in sources)
        return [*self.disks.values(), *cds]

    def write(self, number: int) -> None:
        """The guest writes to all its disks, and flushes them."""
        self.counter = number
        for target in self.disks:
            self.write_to(target, number)

    def write_to(self, target: str, number: int) -> None:
        file = self.disks[target]
        assert isinstance(file.content, DiskImage)
        file.content = replace(file.content, writes=(*file.content.writes, number))
        file.synced = file.content
        if (mirror := self.mirrors.get(target)) and mirror.is_in_sync:
            mirror.file.content = mirror.file.synced = file.content
