"""Attributes that hold pieces of libvirt's domain XML.

Only their structure is checked here. The host validates the domain with its own libvirt's schema.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass

from lxml import etree
from lxml.etree import _Element as Node

from oned.template.types import BadValue, Text, Type

QEMU = "http://libvirt.org/schemas/domain/qemu/1.0"

_TEXT = Text(32 * 1024)
_ELEMENTS_MAX = 512

_OF_SERVER = ("name", "uuid", "memory", "currentMemory", "maxMemory", "vcpu")
"""Elements that only the server may set, because they identify a domain or count in quotas."""

_OF_DOMAIN = (
    *("blkiotune", "clock", "cpu", "cputune", "defaultiothread", "description", "devices"),
    *("features", "genid", "hwuuid", "iothreadids", "iothreads", "keywrap", "launchSecurity"),
    *("memoryBacking", "memtune", "metadata", "numatune", "on_crash", "on_lockfailure"),
    *("on_poweroff", "on_reboot", "os", "perf", "pm", "resource", "seclabel", "sysinfo"),
    *("throttlegroups", "title", "vcpus"),
    *(f"{{{QEMU}}}{tag}" for tag in ("capabilities", "commandline", "deprecation", "override")),
)
_DEVICES = (
    *("audio", "channel", "console", "controller", "crypto", "disk", "emulator", "filesystem"),
    *("graphics", "hostdev", "hub", "input", "interface", "iommu", "lease", "memballoon", "memory"),
    *("nvram", "panic", "parallel", "pstore", "redirdev", "redirfilter", "rng", "serial", "shmem"),
    *("smartcard", "sound", "tpm", "video", "vsock", "watchdog"),
)
_ENLIGHTENMENTS = (
    *("avic", "direct", "emsr_bitmap", "evmcs", "extended", "frequencies", "ipi"),
    *("reenlightenment", "relaxed", "reset", "runtime", "spinlocks", "stimer", "synic"),
    *("tlbflush", "vapic", "vendor_id", "vpindex", "xmm_input"),
)


def parse(text: str) -> Node:
    """Parse a sequence of XML elements, and return a new root node with them as its children.

    Raises ``BadValue`` if the text is malformed or too large, or has a DTD or text outside the
    elements.
    """
    parser = etree.XMLParser(remove_blank_text=True, remove_comments=True, remove_pis=True)
    try:
        root = etree.fromstring(f'<xml xmlns:qemu="{QEMU}">{_TEXT.parse(text)}</xml>', parser)
    except etree.XMLSyntaxError as error:
        raise BadValue(f"well-formed XML (the error is in its line {error.lineno})") from None
    if root.xpath("text()[normalize-space()]"):
        raise BadValue("XML elements, with no text around them")
    if sum(1 for _ in root.iterdescendants()) > _ELEMENTS_MAX:
        raise BadValue(f"XML with at most {_ELEMENTS_MAX} elements")
    return root


@dataclass(frozen=True)
class _Fragment(Type[str]):
    check: Callable[[Node], None]

    def parse(self, text: str) -> str:
        """Return the text unchanged if it is XML that passes ``check``. Else raise ``BadValue``."""
        self.check(parse(text))
        return text


def _check_identity(root: Node) -> None:
    """Raise ``BadValue`` for an element that only the server may set, such as name or memory."""
    for node in root:
        if node.tag in _OF_SERVER:
            raise BadValue(f"XML without <{node.tag!s}>, which the server sets")


def _check_domain(root: Node) -> None:
    """Raise ``BadValue`` for an unknown element or device, or one that only the server may set."""
    _check_identity(root)
    _check_children(root, _OF_DOMAIN, "domain")
    for devices in root.iterfind("devices"):
        _check_children(devices, _DEVICES, "devices")


def _check_children(parent: Node, known: tuple[str, ...], place: str) -> None:
    """Raise ``BadValue`` if a child's tag is not in ``known``. ``place`` is for the message."""
    for node in parent:
        if node.tag not in known:
            raise BadValue(f"valid for libvirt, which has no <{node.tag!s:.60}> in <{place}>")


def _check_switches(root: Node, known: tuple[str, ...], place: str) -> None:
    """Raise ``BadValue`` unless all descendants are ``known``, with plain words as attributes.

    The check is strict because any user may set these fragments.
    """
    for node in root.iter():
        _check_children(node, known, place)
        if not all(re.fullmatch(r"[\w .-]{1,32}", str(it), re.ASCII) for it in node.values()):
            raise BadValue("XML whose attributes are words or numbers")


UNVALIDATED = _Fragment(_check_identity)
DOMAIN = _Fragment(_check_domain)
DEVICES = _Fragment(lambda root: _check_children(root, _DEVICES, "devices"))
HYPERV = {
    "HYPERV_OPTIONS": _Fragment(lambda root: _check_switches(root, _ENLIGHTENMENTS, "hyperv")),
    "HYPERV_TIMERS": _Fragment(lambda root: _check_switches(root, ("timer", "catchup"), "clock")),
}
