"""Finds UEFI firmware in QEMU's descriptors, as libvirt does."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from glob import glob
from typing import NamedTuple
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.uefi import Uefi
from oned.agent.findings import setup
from oned.agent.linux import libvirt

_DESCRIPTORS = ("usr/share/qemu/firmware", "etc/qemu/firmware")
_MALFORMED = (OSError, ValueError, LookupError, TypeError, AttributeError)
_UNDESCRIBED = re.compile(r"(/usr/share/\w+/\w+VMF\d*)_CODE(?:\.secboot)?\.fd")
"""The loaders whose template libvirt knows without a descriptor."""
_DECISIVE = ("name", "memory", "os", "features", "pm")
"""The elements of a domain on which the choice of firmware depends."""
_FAMILIES = {"pc": "pc-i440fx-", "q35": "pc-q35-", "virt": "virt-"}
"""How the names of their machine types begin."""
_FEATURES_LIBVIRT = (7, 2)
"""Older versions reject or skip ``<firmware>``, and then prefer a firmware with Secure Boot."""
_KEYS = "os/firmware/feature[@name='enrolled-keys'][@enabled='yes']"


class Firmware(NamedTuple):
    """A descriptor.

    Attributes:
        families: those of ``pc``, ``q35`` and ``virt`` that it boots.
        is_selectable: it keeps variables, and has Secure Boot either with keys or not at all.
            Domains ask for no other.
    """

    architectures: list[str]
    has_keys: bool
    loader: str
    template: str
    families: frozenset[str] = frozenset()
    is_selectable: bool = True


class _Uefi:
    async def for_libvirt(self, xml: str) -> str:
        """Return a domain's XML, with its firmware chosen if this host's libvirt is too old to."""
        if "<firmware>" not in xml:
            return xml
        version = setup.libvirt_version(await libvirt.query("version", "--daemon"))
        return with_firmware(xml) if () < version < _FEATURES_LIBVIRT else xml

    async def variables_template(self, xml: str) -> str:
        """Return the path of the template for a domain's UEFI variables, or "" if unknown."""
        domain = ET.fromstring(xml)  # noqa: S314
        if (variables := domain.find("os/nvram[@template]")) is not None:
            return variables.attrib["template"]
        if loader := domain.findtext("os/loader", "").strip():
            return template_of(loader, has_keys=None)
        keys = domain.find(_KEYS)
        try:
            return template_of(await _chosen_loader(domain), has_keys=keys is not None)
        except Failed:  # The start fails too, and says why.
            return ""


def facet() -> Uefi:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Uefi()


def described(root: str = "/") -> Iterator[Firmware]:
    """Yield the UEFI firmware of each valid descriptor, in libvirt's order of preference."""
    paths = {
        os.path.basename(path): path  # a later directory overrides
        for directory in _DESCRIPTORS
        for path in glob(os.path.join(root, directory, "*.json"))
    }
    for _, path in sorted(paths.items()):
        with suppress(*_MALFORMED), open(path) as file:
            descriptor = json.load(file)
            if "uefi" in descriptor["interface-types"]:
                files = descriptor.get("mapping", {})
                features = descriptor["features"]
                patterns = [
                    pattern
                    for target in descriptor["targets"]
                    for pattern in target.get("machines", ())
                ]
                yield Firmware(
                    [target["architecture"] for target in descriptor["targets"]],
                    "enrolled-keys" in features,
                    files.get("executable", {}).get("filename", ""),
                    files.get("nvram-template", {}).get("filename", ""),
                    frozenset(family for pattern in patterns for family in _families(pattern)),
                    (files.get("device", "flash"), files.get("mode", "split")) == ("flash", "split")
                    and ("enrolled-keys" in features or "secure-boot" not in features),
                )


def with_firmware(xml: str, root: str = "/") -> str:
    """Return a domain's XML with the paths of the first firmware that fits its ``<firmware>``.

    A loader or template that the XML names is kept. Raises ``Failed`` if no firmware fits.
    """
    domain = ET.fromstring(xml)  # noqa: S314
    paths = ("os", "os/type", "os/firmware", "os/loader", "os/nvram")
    nodes = [node for node in map(domain.find, paths) if node is not None]
    if len(nodes) < len(paths):  # RAW has described the firmware.
        return xml
    system, platform, wanted, loader, variables = nodes
    if not loader.text:
        firmware = _first_fitting(platform, root, has_keys=domain.find(_KEYS) is not None)
        loader.text = firmware.loader
        variables.attrib.setdefault("template", firmware.template)
    loader.attrib.update(readonly="yes", type="pflash")
    system.remove(wanted)
    system.attrib.pop("firmware", None)
    return ET.tostring(domain, encoding="unicode")


def _first_fitting(platform: ET.Element, root: str, *, has_keys: bool) -> Firmware:
    """Return the preferred firmware for a domain's ``<type>``. Raise ``Failed`` if none fits."""
    architecture = platform.get("arch") or os.uname().machine
    family = next((name for name in ("q35", "virt") if name in platform.get("machine", "")), "pc")
    for firmware in described(root):
        is_for_machine = architecture in firmware.architectures and family in firmware.families
        if is_for_machine and firmware.is_selectable and firmware.has_keys == has_keys:
            return firmware
    raise Failed(
        f"The host has no UEFI firmware {'with' if has_keys else 'without'} Secure Boot for"
        f" {architecture} and the machine type {family}. See: onehost check"
    )


def _families(pattern: str) -> list[str]:
    """Return the machine families that a pattern such as ``pc-q35-*`` covers."""
    return [
        family
        for family, start in _FAMILIES.items()
        if pattern.startswith(start) or fnmatchcase(start, pattern)
    ]


def template_of(loader: str, has_keys: bool | None, root: str = "/") -> str:
    """Return the path of the template for a loader's UEFI variables, or "" if it is unknown.

    Several descriptors may share one loader. ``has_keys`` selects one with or without Secure Boot
    keys, and None accepts either.
    """
    for firmware in described(root):
        if loader and firmware.loader == loader and has_keys in (None, firmware.has_keys):
            return firmware.template
    known = _UNDESCRIBED.fullmatch(loader)
    return f"{known[1]}_VARS.fd" if known and has_keys is None else ""


async def _chosen_loader(domain: ET.Element) -> str:
    """Return the path of the UEFI loader that libvirt would choose for a domain, or "".

    It is read from the command that libvirt would run for the domain without its devices.
    """
    bare = ET.Element("domain", domain.attrib)
    bare.extend(child for child in domain if child.tag in _DECISIVE)
    xml = ET.tostring(bare, encoding="unicode")
    command = await libvirt.change("domxml-to-native", "qemu-argv", "/proc/self/fd/0", text=xml)
    match = re.search(r'"filename":"([^"]+)","node-name":"libvirt-pflash0-storage"', command)
    return match[1] if match else ""
