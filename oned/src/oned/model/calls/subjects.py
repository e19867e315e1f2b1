"""Maps the attribute that a failure names to the argument of the call that supplied it.

Code that refuses a value seldom knows the method. It names an attribute, such as ``NAME`` or
``HOST_ID``, and ``in_call`` finds the parameter, if the method has one for it.
"""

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
    """Return the name of the ID attribute for a kind of object, such as ``VM_ID``.

    ``word`` is the kind's name in messages ("virtual machine") or in methods ("vm").
    """
    return f"{_KINDS.get(word) or word.replace(' ', '').upper()}_ID"


def in_template(attribute: str) -> str:
    """Prefix ``attribute`` with a slash, so that ``in_call`` never maps it to a parameter."""
    return f"/{attribute}"


class Declared(Protocol):
    """The parts of ``registry.Method`` that are used here. Importing it would be circular."""

    @property
    def name(self) -> str:
        """The API method's name, such as "one.vm.deploy"."""

    @property
    def parameters(self) -> Sequence[Any]:
        """The API method's declared parameters, after the session."""


def in_call(method: Declared, attribute: str) -> str:
    """Return the name of the parameter or template attribute that supplies ``attribute``.

    Return "" if ``method`` has neither a matching parameter nor a template.

    An ``attribute`` with a leading slash is always returned as it is, without the slash.
    """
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
