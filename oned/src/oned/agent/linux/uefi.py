"""Finds UEFI firmware in QEMU's descriptors, as libvirt does, and copies its variables."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from glob import escape, glob
from typing import NamedTuple
from uuid import uuid4
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.uefi import Stray, Uefi
from oned.agent.findings import setup
from oned.agent.linux import files, libvirt
from oned.agent.protocol.adoption import LIBVIRT_VARIABLES, VARIABLES_SUFFIX

_DESCRIPTORS = ("usr/share/qemu/firmware", "etc/qemu/firmware")
_MALFORMED = (OSError, ValueError, LookupError, TypeError, AttributeError)
_UNDESCRIBED = re.compile(r"(/usr/share/\w+/\w+VMF\d*)_CODE(?:\.secboot)?\.fd")
"""The loaders whose template libvirt knows without a descriptor."""
_TEMPLATES = "/usr/share/*VMF/*_VARS*"
_DECISIVE = ("name", "memory", "os", "features", "pm")
"""The elements of a domain on which the choice of firmware depends."""
_FAMILIES = {"pc": "pc-i440fx-", "q35": "pc-q35-", "virt": "virt-"}
"""How the names of their machine types begin."""
_FEATURES_LIBVIRT = (7, 2)
"""Older versions reject or skip ``<firmware>``, and then prefer a firmware with Secure Boot."""
_VARIABLES_BYTES_MAX = 64 * 2**20
"""The size of those of aarch64, which are the largest."""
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

    async def strays(self, notes: str) -> dict[str, Stray]:
        """Return the visible variables in libvirt's folder and in ``notes``, by domain name."""
        return await files.in_thread(_strays, notes)

    async def update(self, copy: str, source: str) -> None:
        """Replace or create ``copy``, unless it is newer than ``source``, or that is blank."""
        content, modified_ns = await files.in_thread(_read_dated, source)
        if await files.exists(copy) and await files.in_thread(_retire_blank, source, content):
            return
        await files.in_thread(_update, copy, content, modified_ns)

    async def newest(self, paths: Sequence[str]) -> str:
        """Return the one of the files that was modified last, or "" if none exists."""
        present = [path for path in paths if await files.exists(path)]
        times = {path: await files.in_thread(os.path.getmtime, path) for path in present}
        return max(present, key=times.__getitem__, default="")


def _strays(notes: str) -> dict[str, Stray]:
    """Return the strays by domain name."""
    strays = {}
    for path in glob(f"{LIBVIRT_VARIABLES}/one-*{VARIABLES_SUFFIX}"):
        with suppress(OSError):
            domain = os.path.basename(path).removesuffix(VARIABLES_SUFFIX)
            strays[domain] = Stray(path, os.stat(path).st_mtime_ns)
    for note in glob(f"{notes}/one-*[0-9]"):
        with suppress(OSError), open(note) as file:
            name, _, path = file.read().partition("\n")
            strays[os.path.basename(note)] = Stray(path, os.stat(path).st_mtime_ns, name)
    return strays


def _read_dated(path: str) -> tuple[bytes, int]:
    """Return a file's content, and the time of its last change before it was read."""
    with open(path, "rb") as file:
        modified_ns = os.fstat(file.fileno()).st_mtime_ns
        content = file.read(_VARIABLES_BYTES_MAX + 1)
    if not 0 < len(content) <= _VARIABLES_BYTES_MAX:
        raise Failed(f"{path} is empty, or too large for UEFI variables")
    return content, modified_ns


def _retire_blank(path: str, content: bytes) -> bool:
    """Return True if ``content`` of ``path`` is a firmware's template, and then backdate the file.

    libvirt creates such a file for an arriving guest, and leaves it behind if the migration or
    restore fails. Its early date keeps it harmless after an upgrade has changed the template.
    """
    templates = {firmware.template for firmware in described()}.union(glob(_TEMPLATES))
    for template in templates:
        with suppress(OSError), open(template, "rb") as file:
            if file.read(len(content)) == content:  # libvirt may still be copying it.
                break
    else:
        return False
    with suppress(OSError):
        os.utime(path, (0, 0))
        if _read_dated(path)[0] != content:  # The guest has just arrived.
            os.utime(path)
    return True


def _update(path: str, content: bytes, modified_ns: int) -> None:
    """Replace or create a file with this content and time, unless it is newer or the same."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        if os.fstat(file.fileno()).st_mtime_ns > modified_ns or file.read() == content:
            return
    for unfinished in glob(f"{escape(path)}.part-stray-*"):
        os.remove(unfinished)
    temporary = f"{path}.part-stray-{uuid4().hex}"  # Another host may be at work too.
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(content)
        file.flush()
        os.utime(file.fileno(), ns=(modified_ns, modified_ns))
        os.fsync(file.fileno())
    os.replace(temporary, path)
    directory = os.open(os.path.dirname(path), os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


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
