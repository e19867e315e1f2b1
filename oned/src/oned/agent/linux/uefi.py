"""Finds UEFI firmware in QEMU's descriptors, as libvirt does."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from glob import glob
from typing import NamedTuple
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.uefi import Uefi
from oned.agent.linux import libvirt

_DESCRIPTORS = ("usr/share/qemu/firmware", "etc/qemu/firmware")
_UNDESCRIBED = re.compile(r"(/usr/share/\w+/\w+VMF\d*)_CODE(?:\.secboot)?\.fd")
"""The loaders whose template libvirt knows without a descriptor."""
_DECISIVE = ("name", "memory", "os", "features", "pm")
"""The elements of a domain on which the choice of firmware depends."""


class Firmware(NamedTuple):
    architectures: list[str]
    has_keys: bool
    loader: str
    template: str


class _Uefi:
    async def variables_template(self, xml: str) -> str:
        domain = ET.fromstring(xml)  # noqa: S314
        if loader := domain.findtext("os/loader", "").strip():
            return template_of(loader, has_keys=None)
        keys = domain.find("os/firmware/feature[@name='enrolled-keys'][@enabled='yes']")
        try:
            return template_of(await _chosen_loader(domain), has_keys=keys is not None)
        except Failed:  # The start fails too, and says why.
            return ""


def facet() -> Uefi:
    return _Uefi()


def described(root: str = "/") -> Iterator[Firmware]:
    """List the firmware that libvirt can select by itself, in the order of its preference."""
    paths = {
        os.path.basename(path): path  # a later directory overrides
        for directory in _DESCRIPTORS
        for path in glob(os.path.join(root, directory, "*.json"))
    }
    for _, path in sorted(paths.items()):
        with suppress(OSError, ValueError, LookupError, TypeError), open(path) as file:
            descriptor = json.load(file)
            if "uefi" in descriptor["interface-types"]:
                files = descriptor.get("mapping", {})
                yield Firmware(
                    [it["architecture"] for it in descriptor["targets"]],
                    "enrolled-keys" in descriptor["features"],
                    files.get("executable", {}).get("filename", ""),
                    files.get("nvram-template", {}).get("filename", ""),
                )


def template_of(loader: str, has_keys: bool | None, root: str = "/") -> str:
    """Return the variables that belong to a loader. Several descriptors may share one loader."""
    for it in described(root):
        if loader and it.loader == loader and has_keys in (None, it.has_keys):
            return it.template
    known = _UNDESCRIBED.fullmatch(loader)
    return f"{known[1]}_VARS.fd" if known and has_keys is None else ""


async def _chosen_loader(domain: ET.Element) -> str:
    """Read it from the command that libvirt would run, for the domain without its devices."""
    bare = ET.Element("domain", domain.attrib)
    bare.extend(it for it in domain if it.tag in _DECISIVE)
    xml = ET.tostring(bare, encoding="unicode")
    command = await libvirt.change("domxml-to-native", "qemu-argv", "/proc/self/fd/0", text=xml)
    found = re.search(r'"filename":"([^"]+)","node-name":"libvirt-pflash0-storage"', command)
    return found[1] if found else ""
