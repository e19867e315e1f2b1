"""The paths by which a domain that OpenNebula started still names its qcow2 disks.

Adoption renames the top layer ``disk.0.snap/3`` to ``disk.0``, and leaves a link in its place for
the running domain. The next QEMU, after a migration or a restore, gets the new name.
"""

from __future__ import annotations

import re
from xml.etree import ElementTree as ET

_LAYER = re.compile(r"(.*?/([^/]+))\.snap/(?:\2\.snap/)*[^/]+")


def disk_of(path: str) -> str:
    """Return the disk that a layer belongs to; any other path as it is."""
    found = _LAYER.fullmatch(path)
    return found[1] if found else path


def replace_layers(domain: ET.Element) -> bool:
    """Name the disks instead of their layers. Return whether that changed anything."""
    changed = False
    for disk in domain.iterfind("devices/disk"):
        source = disk.find("source[@file]")
        if source is None:
            continue
        if (path := disk_of(source.attrib["file"])) != source.attrib["file"]:
            source.set("file", path)
            changed = True
        while (lower := disk.find("backingStore/source[@file]")) is not None:
            if disk_of(lower.attrib["file"]) != path:
                break
            (merged,) = disk.findall("backingStore")
            disk.remove(merged)
            disk.extend(merged.findall("backingStore") or [ET.Element("backingStore")])
            changed = True
    return changed
