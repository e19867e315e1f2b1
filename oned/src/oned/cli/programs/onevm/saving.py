"""Saves a VM as a template with new images.

The server builds the template, and this module has each disk copied to an image.
"""

import time
from collections.abc import Iterable
from functools import partial

lazy from lxml.etree import _Element

from oned.cli.client import ClientError
from oned.cli.declare.parameters import template_text
from oned.cli.declare.values import number
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import POLL_SECONDS, through_outages
from oned.cli.toolkit.resource import CommandError
from oned.model.vm_states import State
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import apps

_IMAGE_LOCKED = (4, 9, 10)
_IMAGE_ERROR = 5


def save(session: Session, oid: int, name: str, *, persistent: bool) -> int:
    """Save the powered-off VM ``oid`` as the template ``name``, and return the template's ID.

    Each disk that comes from an image, except CD-ROMs, is copied to a new image, and this waits for
    the copies. ``persistent`` makes the new images persistent. After an error, this tries to delete
    the new template and images, and reports any that remain.
    """
    vm = session.document("one.vm.info", oid)
    if number(vm, "STATE") != State.POWEROFF.value[0]:
        raise CommandError(
            f"VM must be POWEROFF. Run: onevm poweroff {oid}"
            "\nTo copy a running VM, use 'onevm save-template'."
        )
    new = int(session.call("one.vm.save", oid, name))
    images: dict[str, int] = {}
    try:
        for disk in vm.iterfind("TEMPLATE/DISK[IMAGE_ID]"):
            if not disk.findtext("TYPE", "").endswith("CDROM"):
                disk_id = disk.findtext("DISK_ID", "")
                arguments = (oid, int(disk_id), f"{name}-disk-{disk_id}", "", -1)
                image = images[disk_id] = session.call("one.vm.disksaveas", *arguments)
                _wait_until_saved(session, image)
                if persistent:
                    session.call("one.image.persistent", image, True)
        if images:
            template = session.document("one.template.info", new)
            session.call("one.template.update", new, _disks(template, vm, images), 1)
    except ClientError, CommandError, KeyboardInterrupt:
        _delete(session, "template", [new])
        _delete(session, "image", images.values())
        raise
    return new


def _wait_until_saved(session: Session, oid: int) -> None:
    """Poll an image until it is no longer locked. Raise ``CommandError`` if the copy failed."""
    read = partial(session.document, "one.image.info", oid)
    while number(image := through_outages(read), "STATE") in _IMAGE_LOCKED:
        time.sleep(POLL_SECONDS)
    if number(image, "STATE") == _IMAGE_ERROR:
        raise CommandError(image.findtext("TEMPLATE/ERROR", ""))


def _delete(session: Session, noun: str, oids: Iterable[int]) -> None:
    """Delete the objects of the kind ``noun``, and report those that cannot be deleted."""
    for oid in oids:
        try:
            session.call(f"one.{noun}.delete", oid)
        except ClientError as error:
            echo(f"The new {noun} {oid} is left over: {error}", err=True)


def _disks(template: _Element, vm: _Element, images: dict[str, int]) -> str:
    """Return the template's DISK attributes as text, changed to use and own the new images.

    ``images`` maps disk IDs to image IDs. The template's disks are in the order of the VM's.

    Raises:
        CommandError: the template's disks no longer match the VM's.
    """
    saved = template.findall("TEMPLATE/DISK")
    originals = vm.findall("TEMPLATE/DISK")
    if [it.findtext("IMAGE_ID") for it in saved] != [it.findtext("IMAGE_ID") for it in originals]:
        raise CommandError("The VM's disks have changed meanwhile. Try again.")
    disks = []
    for disk, original in zip(saved, originals, strict=True):
        items = {str(it.tag): it.text or "" for it in disk}
        if (image := images.get(original.findtext("DISK_ID", ""))) is not None:
            items.pop("SIZE", None)
            items["IMAGE_ID"] = str(image)
        disks.append(("DISK", items))
    return template_text(*disks, (apps.OWN_IMAGES, ",".join(map(str, images.values()))))
