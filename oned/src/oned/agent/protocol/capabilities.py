"""Compares a libvirt domain with the domain capabilities of a host.

An *option* is a choice in a domain, such as the type of its graphics, for which libvirt lists the
values that the host's QEMU has. A host reports them in the attribute GUEST_OPTIONS, as in
``graphics:vnc,spice video:vga,qxl``. An option that it does not report has every value.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

ATTRIBUTE = "GUEST_OPTIONS"

REFUSAL = (
    "unsupported configuration|incompatible|not compatible|[Uu]nknown CPU|Cannot check QEMU binary"
    "|not supported by emulator|does not support machine type|Unable to find .*firmware"
)
"""A pattern of the errors of libvirt that are known to mean that it would not start a domain."""

NOT_ARRIVED = (
    *("disk", "filesystem", "interface", "hostdev"),
    *("tpm", "channel", "serial", "console"),
)
"""Devices whose files, sockets or host addresses exist only once the VM is on the host."""


class _Option(NamedTuple):
    """Where the two documents have an option.

    Attributes:
        section: the element of the capabilities that a libvirt has if it knows the option.
        values: the path of the supported values, below ``section``.
        element: the path of the elements of a domain that have the option as their ``attribute``.
    """

    noun: str
    section: str
    values: str
    element: str
    attribute: str


def _device(noun: str, tag: str, enum: str, child: str, attribute: str) -> _Option:
    device = f"devices/{tag}"
    return _Option(noun, device, f"enum[@name='{enum}']/value", device + child, attribute)


_OPTIONS = {
    "cpu": _Option("CPU mode", "cpu", "mode[@supported='yes']", "cpu", "mode"),
    "graphics": _device("graphics type", "graphics", "type", "", "type"),
    "video": _device("video model", "video", "modelType", "/model", "type"),
    "tpm": _device("TPM model", "tpm", "model", "", "model"),
    "rng": _device("RNG backend", "rng", "backendModel", "/backend", "model"),
    "redirdev": _device("redirection for the bus", "redirdev", "bus", "", "bus"),
}
"""Only options whose list is complete, and the same for all machine types. Others, such as the
channel types or disk buses, would keep VMs from hosts that can run them."""


def offered(capabilities: Any) -> str:
    """Return GUEST_OPTIONS for the root element of ``virsh domcapabilities``."""
    return " ".join(
        f"{name}:"
        + ",".join(it.get("name") or it.text or "" for it in section.iterfind(option.values))
        for name, option in _OPTIONS.items()
        for section in capabilities.iterfind(option.section)
    )


def used(domain: Any) -> Iterator[tuple[str, str]]:
    """Yield (option, value) for the root element of a domain."""
    for name, option in _OPTIONS.items():
        for node in domain.iterfind(option.element):
            if (value := node.get(option.attribute, "default")) != "default":
                yield name, value


def lack(choices: Iterable[tuple[str, str]], options: str) -> str:
    """Return a message about the first of the ``used`` values that GUEST_OPTIONS lacks, or ""."""
    pairs = (word.partition(":") for word in options.split())
    values = {name: listed.split(",") for name, _, listed in pairs}
    for name, value in choices:
        if name in values and value not in values[name]:
            return f"No {_OPTIONS[name].noun} {value}"
    return ""
