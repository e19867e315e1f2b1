"""Translates what a failure is about into the part of the call that gave it.

Code that refuses something seldom knows the method. It names an attribute, such as ``NAME`` or
``HOST_ID``, and ``in_call`` finds the parameter, if the method has one for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Protocol

OWN = "id"
"""The parameter for the object that a method acts on."""

TEMPLATE = "template"
"""A call's template as a whole, whatever the name of its parameter."""

_KINDS = {
    "virtual machine": "VM",
    "virtual machine template": "TEMPLATE",
    "virtual network": "NETWORK",
    "virtual network template": "VNTEMPLATE",
    "virtual router": "VROUTER",
    "security group": "SECGROUP",
    "marketplace": "MARKET",
    "marketplaceapp": "APP",
    "marketapp": "APP",
    "vn": "NETWORK",
}
_OTHER_NAMES = {"NAME": "username", "GROUP_ID": "group_ids", "NETWORK_ID": "vnet_id"}
_DESCRIBING_VMS = ("vm", "template", "vrouter")
_IN_DEVICES = {
    "IMAGE_ID": "DISK/IMAGE_ID",
    "DATASTORE_ID": "DISK/SIZE",
    "NETWORK_ID": "NIC/NETWORK_ID",
}


def id_of(word: str) -> str:
    """Name the attribute for an object's ID, given its kind's word or the noun of its methods."""
    return f"{_KINDS.get(word) or word.replace(' ', '').upper()}_ID"


def in_template(attribute: str) -> str:
    """Name an attribute that ``in_call`` must not take for a parameter."""
    return f"/{attribute}"


class Declared(Protocol):
    """A ``registry.Method``, whose module needs this one."""

    @property
    def name(self) -> str: ...

    @property
    def parameters(self) -> Sequence[Any]: ...


def in_call(method: Declared, attribute: str) -> str:
    """Return the parameter or template attribute by which a call gave ``attribute``, if any."""
    if not attribute or attribute.startswith("/"):
        return attribute[1:]
    names: list[str] = [it.name for it in method.parameters]
    template = next((it.name for it in method.parameters if it.is_template), "")
    if attribute == TEMPLATE:
        return template
    noun = method.name.removeprefix("one.").partition(".")[0]
    if noun in _DESCRIBING_VMS and attribute.lower() not in names:
        attribute = _IN_DEVICES.get(attribute, attribute)
    vector, _, item = attribute.rpartition("/")
    if not (vector and template):
        for name in (item.lower(), _OTHER_NAMES.get(item), OWN if item == id_of(noun) else None):
            if name in names:
                return name
    return attribute if template else ""
