"""Knows which images were made for a VM template, and deletes those with it.

A template's *own* images are the copies that a clone, a restore, a saved VM or a marketplace export
made for it. It merely names all others. A row records that. Where there is none, because a client
or an earlier release made the copies, their names and times must leave no doubt.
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
from oned.model.pools.objects import NO_OID
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources import images
from oned.resources.images import Image
from oned.resources.markets.exports import FROM_APP
from oned.resources.vms.storage import disks, file_images
from oned.template import Template

_MAKING_SECONDS = 3600
"""How long a client may take to create a template and its images."""
_OF_DISK = r"-disk-[0-9]+(-[0-9a-f]+)?"
"""The end of a copy's name. The last part is added if the name was taken."""
_OF_APP = r"(-[0-9]+)?"


class OwnImage(NamedTuple):
    image_id: int
    template_id: int


ROWS = Table("template_images", OwnImage, level=Level.SAFE_DEFAULTS, shared=False)


class Stored(Protocol):
    """What is needed of a VM template."""

    oid: int
    uid: int
    name: str
    regtime: int
    template: Template


def record_new(draft: Draft, made: Stored) -> None:
    """Record the images that this draft creates, and that the new template names, as its own."""
    for disk in made.template.vectors("DISK"):
        number = disk.get("IMAGE_ID", "")
        if re.fullmatch("[0-9]{1,10}", number) and draft.is_new(Image, int(number)):
            _record(draft, int(number), made)


def adopt(draft: Draft, made: Stored, app_id: int = NO_OID) -> None:
    """Record the images that a client has just created for a new or updated template as its own.

    ``app_id`` is the marketplace app that the template comes from, or -1.
    """
    for image in _named(draft.call, made) if draft.call.has(ROWS.level) else ():
        is_exported = app_id >= 0 and _is_export(image, app_id) and _is_recent(image, made)
        if (is_exported or _looks_own(image, made)) and not draft.get(ROWS, image.oid):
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
    if not (row.template_id == deleted.oid if row else _looks_own(image, deleted)):
        return f"It was not made for this template. {advice}"
    if image.uid != deleted.uid:
        return f"It has another owner than the template. {advice}"
    others = []
    for dependency, ids in dependents.find(call, image):
        is_template = dependency.model.KIND.type is ObjectType.TEMPLATE
        if rest := [oid for oid in ids if not (is_template and oid == deleted.oid)]:
            others.append(dependents.Use(dependency, rest))
    return f"It is used by {dependents.describe(call, others)}. {advice}" if others else ""


def _looks_own(image: Image, made: Stored) -> bool:
    """Return True if an image has the name and the time of a copy that was made for a template.

    The zone creates its copies in the same second as the template, which tells them after a rename.
    """
    is_at_once = image.regtime == made.regtime and re.search(rf"{_OF_DISK}\Z", image.name)
    ending = f"{_OF_DISK}|{_OF_APP}" if FROM_APP in image.template else _OF_DISK
    is_named = re.fullmatch(f"{re.escape(made.name)}(?:{ending})", image.name)
    return bool(is_at_once or is_named) and _is_recent(image, made)


def _is_export(image: Image, app_id: int) -> bool:
    """Return True if an image comes from this app, or is named like a disk of an exported app."""
    source = image.template.get(FROM_APP)
    return source == str(app_id) or bool(source and re.search(rf"{_OF_DISK}\Z", image.name))


def _is_recent(image: Image, made: Stored) -> bool:
    """Return True if the template's owner has an image from about the template's creation.

    ``onevm save`` creates the template first, and its copies may take any time.
    """
    later = image.regtime - made.regtime
    is_saved = later > 0 and "SAVED_IMAGE_ID" in image.template
    return image.uid == made.uid and (is_saved or abs(later) <= _MAKING_SECONDS)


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
