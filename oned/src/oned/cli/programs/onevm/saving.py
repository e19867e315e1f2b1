"""Saves a VM as a template with new images. As in OpenNebula, the client does this."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from oned.cli.client import ClientError
from oned.cli.declare.parameters import template_text
from oned.cli.declare.values import number
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import POLL_SECONDS, through_outages
from oned.cli.toolkit.resource import CommandError
from oned.model.vm_states import State

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

_IMAGE_LOCKED, _IMAGE_ERROR = (4, 9, 10), 5
_DEVICES = ("DISK", "NIC", "NIC_ALIAS")
_CAPACITY = ("CPU", "VCPU", "MEMORY")
_OF_DISKS = ("DEV_PREFIX", "TARGET", "READONLY", "CACHE", "IO", "DISCARD")
_OF_VOLATILE_DISKS = ("TYPE", "SIZE", "FORMAT", "FS")
_OF_NICS = ("NETWORK_ID", "MODEL", "NAME", "PARENT")
_GENERATED_NAME = re.compile(r"NIC[0-9]+(_ALIAS[0-9]+)?")
_OF_ORIGINALS = (
    *("IMAGE", "IMAGE_ID", "IMAGE_UID", "IMAGE_UNAME", "SIZE", "TYPE", "FORMAT", "DRIVER"),
    *("NETWORK", "NETWORK_UID", "NETWORK_UNAME", "IP", "MAC", "NAME"),
    *("IP6", "IP6_GLOBAL", "IP6_ULA", "IP6_LINK"),
)
"""These identify the old image, network and lease, so a new device does not inherit them."""


def save(session: Session, oid: int, name: str, *, persistent: bool) -> int:
    """Return the new template's ID. After an error, delete what was created."""
    vm = session.document("one.vm.info", oid)
    if not (template_id := vm.findtext("TEMPLATE/TEMPLATE_ID")):
        raise CommandError("VM has no associated template")
    if number(vm, "STATE") != State.POWEROFF.value[0]:
        raise CommandError(f"VM must be POWEROFF. Run: onevm poweroff {oid}")
    new = int(session.call("one.template.clone", int(template_id), name, False))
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
        original = session.document("one.template.info", new)
        session.call("one.template.update", new, _template(original, vm, images), 0)
    except (ClientError, CommandError, KeyboardInterrupt):
        _delete(session, "template", [new])
        _delete(session, "image", images.values())
        raise
    return new


def _wait_until_saved(session: Session, oid: int) -> None:
    read = partial(session.document, "one.image.info", oid)
    while number(image := through_outages(read), "STATE") in _IMAGE_LOCKED:
        time.sleep(POLL_SECONDS)
    if number(image, "STATE") == _IMAGE_ERROR:
        raise CommandError(image.findtext("TEMPLATE/ERROR", ""))


def _delete(session: Session, noun: str, oids: Iterable[int]) -> None:
    for oid in oids:
        try:
            session.call(f"one.{noun}.delete", oid)
        except ClientError as error:
            echo(f"The new {noun} {oid} is left over: {error}", err=True)


def _template(original: _Element, vm: _Element, images: dict[str, int]) -> str:
    """Build the original template with the VM's present capacity and devices."""
    own = {tag: text for tag in _CAPACITY if (text := vm.findtext(f"TEMPLATE/{tag}"))}
    own["SAVED_TEMPLATE_ID"] = vm.findtext("TEMPLATE/TEMPLATE_ID", "")
    kept = [
        (str(it.tag), _items(it) or it.text or "")
        for it in original.iterfind("TEMPLATE/*")
        if it.tag not in (*own, *_DEVICES)
    ]
    devices = []
    for tag in _DEVICES:
        # The server's own items are left out: many of them are restricted to administrators.
        written = {str(it.tag) for it in original.iterfind(f"TEMPLATE/{tag}/*")}
        inherited = written.difference(_OF_ORIGINALS)
        for device in map(_items, vm.iterfind(f"TEMPLATE/{tag}")):
            wanted = _disk(device, images) if tag == "DISK" else _nic(device)
            devices.append((tag, _pick(device, inherited) | wanted))
    return template_text(*kept, *own.items(), *devices)


def _disk(disk: dict[str, str], images: dict[str, int]) -> dict[str, str]:
    if "IMAGE_ID" not in disk:
        return _pick(disk, (*_OF_DISKS, *_OF_VOLATILE_DISKS))
    return _pick(disk, _OF_DISKS) | {"IMAGE_ID": str(images.get(disk["DISK_ID"], disk["IMAGE_ID"]))}


def _nic(nic: dict[str, str]) -> dict[str, str]:
    """A generated name has the old ID. It is dropped, or escaped if aliases refer to it."""
    items = _pick(nic, _OF_NICS)
    for key in ("NAME", "PARENT"):
        if _GENERATED_NAME.fullmatch(name := items.get(key, "")):
            items[key] = f"_{name}" if key == "PARENT" or "ALIAS_IDS" in nic else ""
    return _pick(items, _OF_NICS)


def _items(vector: _Element) -> dict[str, str]:
    return {str(it.tag): it.text or "" for it in vector}


def _pick(items: dict[str, str], keys: Iterable[str]) -> dict[str, str]:
    return {key: items[key] for key in keys if items.get(key)}
