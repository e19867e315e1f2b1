"""Builds the templates that an export of a marketplace app creates, for CLI and console alike."""

import base64
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from oned.base.errors import TemplateError
from oned.base.printable import one_line
from oned.template.attributes import Vector
from oned.template.model import Template

if TYPE_CHECKING:
    from lxml.etree import _Element

NAMING_IMAGE = ("IMAGE", "IMAGE_ID", "IMAGE_UID", "IMAGE_UNAME")
OWN_IMAGES = "OWN_IMAGES"
"""In the update of a VM template, the IDs of the images that the client has made for it."""
POSITION = "POSITION"
"""In the DISK of an app: its place among all disks, which include volatile ones."""

_OF_OS = {"KERNEL": "KERNEL_DS", "RAMDISK": "INITRD_DS"}
_FILE_TYPES = (*_OF_OS, "CONTEXT")
_GROUPS = "SECURITY_GROUPS"
_OF_ONE_ZONE = ("IMAGE", "IMAGE_ID", "NETWORK", "NETWORK_ID", _GROUPS)
_NAMED_MAX = 16
_OF_APP = ("NAME", "APP", POSITION, *NAMING_IMAGE)


def decoded(app: _Element, path: str) -> str:
    """Decode the base64 text at ``path`` in an app's XML; "" if it is missing or invalid."""
    try:
        return base64.b64decode(app.findtext(path) or "").decode(errors="replace")
    except ValueError:
        return ""


def parsed(app: _Element, path: str) -> Template:
    """Parse the base64 template at ``path`` in an app's XML, or raise ``TemplateError``."""
    try:
        return Template.parse(decoded(app, path))
    except TemplateError as error:
        called = path.rpartition("/")[2]
        raise TemplateError(
            f"{called} of app {app.findtext('ID')} is no template: {error}"
        ) from None


def disks(app: _Element) -> list[dict[str, str]]:
    """Return a dict of items for each DISK in the XML of an app that is a VM template.

    A disk's item APP is the name of an image app with the same owner.
    """
    return [
        {str(item.tag): item.text or "" for item in disk} for disk in app.iterfind("TEMPLATE/DISK")
    ]


def image_template(app: _Element, name: str) -> Template:
    """Build the template that creates an image called ``name`` from an app."""
    template = parsed(app, "APPTEMPLATE64")
    template.set("NAME", name)
    template.set("FROM_APP", app.findtext("ID", ""))
    return template


def is_file(image: Template) -> bool:
    """Whether an image belongs in a file datastore."""
    return image.get("TYPE").upper() in _FILE_TYPES


def attach(template: Template, oid: int, image: Template, disk: dict[str, str]) -> None:
    """Add the new image ``oid`` to a VM template, in place.

    By the TYPE in ``image``, it becomes the kernel, the ramdisk, a context file or a disk. A disk
    takes its position and other items from the app's ``disk``.
    """
    kind = image.get("TYPE").upper()
    file = f"$FILE[IMAGE_ID={oid}]"
    if kind in _OF_OS:
        template.set("OS", Vector({**(template.vector("OS") or {}), _OF_OS[kind]: file}))
    elif kind == "CONTEXT":
        context = dict(template.vector("CONTEXT") or {})
        context["FILES_DS"] = f"{context.get('FILES_DS', '')} {file}".lstrip()
        template.set("CONTEXT", Vector(context))
    else:
        vm_disks = template.vectors("DISK")
        position = disk.get(POSITION, "")
        items = {key: value for key, value in disk.items() if key not in _OF_APP} | {
            "IMAGE_ID": str(oid)
        }
        vm_disks.insert(int(position[:4]) if position.isdecimal() else len(vm_disks), Vector(items))
        template.remove("DISK")
        for vm_disk in vm_disks:
            template.add("DISK", vm_disk)


def drop_unusable_groups(
    template: Template, usable: Callable[[], Collection[str | None]]
) -> list[str]:
    """Remove the security groups that ``usable()`` does not list from the template's NICs.

    Return a message about each removal. The VM would not start with such a group, whereas without
    it a NIC only passes less traffic.
    """
    nics = template.vectors("NIC")
    notes = []
    template.remove("NIC")
    for nic in nics:
        items = dict(nic)
        if named := nic.get(_GROUPS, "").replace(",", " ").split():
            allowed = usable()
            items[_GROUPS] = ",".join(group_id for group_id in named if group_id in allowed)
            lost = [group_id for group_id in named if group_id not in allowed]
            notes += [f"Left out security group {oid}, which you cannot use." for oid in lost]
        template.add("NIC", Vector(items))
    return notes


def foreign_references(template: Template, app: _Element, zone: Callable[[], int]) -> list[str]:
    """Return one warning if the template names images, networks or security groups of another zone.

    ``zone`` returns the local zone's ID. The list is empty if the app is local, or names none.
    """
    named = [
        f"{key} = {one_line(vector[key][:128])}"
        for name in ("DISK", "NIC", "NIC_ALIAS")
        for vector in template.vectors(name)
        for key in _OF_ONE_ZONE
        if vector.get(key)
    ]
    if not named or (origin := int(app.findtext("ZONE_ID") or 0)) == zone():
        return []
    note = (
        f"The app comes from zone {origin}, and its template has {', '.join(named[:_NAMED_MAX])}."
        " Here these may be other objects: check the template before you use it."
    )
    return [note]
