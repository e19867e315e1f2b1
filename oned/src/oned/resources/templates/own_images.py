"""Knows which images were made for a VM template, and deletes those with it.

A template's *own* images are the copies that a clone, a restore, a saved VM or a marketplace export
made for it. It merely names all others. A row records that, since a name or a time proves nothing.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple, Protocol

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import Failure
from oned.model.common import dependents, references
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources import images
from oned.resources.images import Image
from oned.resources.markets.exports import FROM_APP
from oned.resources.vms.storage import disks, file_images
from oned.template import Template
from oned.template.apps import OWN_IMAGES

_EXPORT_SECONDS = 3600
"""How long a client may take to create an app's images and its template."""


class OwnImage(NamedTuple):
    image_id: int
    template_id: int


ROWS = Table("template_images", OwnImage, level=Level.SAFE_DEFAULTS, shared=False)


class Stored(Protocol):
    """What is needed of a VM template."""

    oid: int
    uid: int
    regtime: int
    template: Template


def record_new(draft: Draft, made: Stored) -> None:
    """Record the images that this draft creates, and that the new template names, as its own."""
    for disk in made.template.vectors("DISK"):
        number = disk.get("IMAGE_ID", "")
        if re.fullmatch("[0-9]{1,10}", number) and draft.is_new(Image, int(number)):
            _record(draft, int(number), made)


def record_exported(draft: Draft, made: Stored, app_id: int) -> None:
    """Record the images that the export of an app has just created for a new template."""
    for image in _named(draft.call, made) if draft.call.has(ROWS.level) else ():
        is_recent = made.regtime - image.regtime <= _EXPORT_SECONDS
        is_free = image.uid == made.uid and not draft.get(ROWS, image.oid)
        if _is_export(image, app_id) and is_recent and is_free:
            _record(draft, image.oid, made)


def record_declared(draft: Draft, made: Stored) -> None:
    """Remove OWN_IMAGES from an updated template, and record the images that it lists by ID.

    Only those count that the template names, that the caller may manage, and that no other owns.
    """
    call = draft.call
    listed = made.template.get(OWN_IMAGES).replace(",", " ").split()
    made.template.remove(OWN_IMAGES)
    for image in _named(call, made) if listed and call.has(ROWS.level) else ():
        may_manage = call.may(needs(Right.MANAGE, image, Image.KIND, lock=False))
        if str(image.oid) in listed and may_manage and not draft.get(ROWS, image.oid):
            _record(draft, image.oid, made)


def _record(draft: Draft, image_id: int, made: Stored) -> None:
    """Store that an image is a template's own, if the zone's level has such rows."""
    if draft.call.has(ROWS.level):
        draft.put(ROWS, OwnImage(image_id, made.oid))


@DELETED.of(Image)
def _forget(draft: Draft, image: Image) -> None:
    """Delete a deleted image's row. It outlasts the template, so that no other adopts the image."""
    if draft.call.has(ROWS.level):
        draft.delete(ROWS, image.oid)


def delete(draft: Draft, deleted: Stored) -> None:
    """Begin to delete the own images of a deleted template, and warn of each image that stays."""
    call = draft.call
    hidden = 0
    for image in _named(call, deleted):
        if not (reason := _reason_to_keep(call, image, deleted)):
            try:
                images.delete(draft, image.oid)
                continue
            except Failure as failure:
                reason = failure.reason
        if call.may(needs(Right.USE, image, Image.KIND, lock=False)):
            call.warn(f"Image {image.oid} ({image.name}) was kept. {reason}")
        else:
            hidden += 1
    if hidden:
        call.warn(f"Images that you may not see were kept: {hidden}")


def _reason_to_keep(call: Call, image: Image, deleted: Stored) -> str:
    """Return why an image must outlast a template that names it, or "" if it need not."""
    row = ROWS.get(call.reader, image.oid) if call.has(ROWS.level) else None
    advice = f"If you no longer need it, run: oneimage delete {image.oid}"
    if row is None or row.template_id != deleted.oid:
        return f"It is not known to have been made for this template. {advice}"
    if image.uid != deleted.uid:
        return f"It has another owner than the template. {advice}"
    others = []
    for dependency, ids in dependents.find(call, image):
        is_template = dependency.model.KIND.type is ObjectType.TEMPLATE
        if rest := [oid for oid in ids if not (is_template and oid == deleted.oid)]:
            others.append(dependents.Use(dependency, rest))
    return f"It is used by {dependents.describe(call, others)}. {advice}" if others else ""


def _is_export(image: Image, app_id: int) -> bool:
    """Return True if an image comes from this app, or is named like a disk of an exported app."""
    source = image.template.get(FROM_APP)
    return source == str(app_id) or bool(source and re.search(r"-disk-[0-9]+\Z", image.name))


def _named(call: Call, found: Stored) -> list[Image]:
    """Load the images of a template's disks and files that exist, without duplicates."""
    oids = set()
    for items in _references(found.template):
        with suppress(Failure):
            oids.add(references.find_id(call, Image.KIND, items, found.uid))
    return [image for oid in sorted(oids) if (image := call.peek(Image, oid))]


def _references(template: Template) -> Iterator[Mapping[str, str]]:
    """Yield the items that name an image, for each of a template's disks and well-formed files."""
    yield from filter(disks.has_image, template.vectors("DISK"))
    with suppress(Failure):
        yield from file_images.named_in(template)
