"""The paths by which a domain that OpenNebula started still names its qcow2 disks.

Adoption renames the top layer ``disk.0.snap/3`` to ``disk.0``, and leaves a link in its place for
the running domain. The next QEMU, after a migration or a restore, gets the new name.
"""

from __future__ import annotations

import re
from xml.etree import ElementTree as ET

_LAYER = re.compile(r"(.*?/([^/]+))\.snap/(?:\2\.snap/)*[^/]+")


def disk_of(path: str) -> str:
    """Return the path of a layer's disk: ``DIR/disk.0`` for ``DIR/disk.0.snap/3``.

    Any other path is returned unchanged.
    """
    match = _LAYER.fullmatch(path)
    return match[1] if match else path


def replace_layers(domain: ET.Element) -> bool:
    """Replace the paths of layers in ``domain`` by those of their disks; return True if it changed.

    A disk's own lower layers are also removed from its backing chain.
    """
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
