"""Adopts an image imported from OpenNebula: a storage host converts it to OneZone's layout."""

from collections.abc import Sequence

from oned.agent.protocol import Result
from oned.agent.protocol.adoption import AdoptImage
from oned.model.calls.draft import Draft
from oned.model.calls.reason_codes import ReasonCode
from oned.model.pools import search
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.model.tables.orders import OpenOrder
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.images import disks, files
from oned.resources.images.model import Image, State

PURPOSE = "adoption"
FAILED = "Error adopting image: "
"""Begins the ERROR of an image whose adoption can be tried again."""
_STATE = BodyPath(Image.KIND, "STATE")


def order(draft: Draft, image: Image, front_ends: Sequence[str]) -> None:
    """Order a storage host to adopt an image, and lock the image.

    The image is not locked if it is disabled, or in ERROR for another reason than a failed
    adoption. The file may have to be fetched from one of OpenNebula's ``front_ends``. Does nothing
    for backups, dummy images and images without a SOURCE.
    """
    datastore = draft.call.view(Datastore, image.datastore_id)
    if datastore.is_dummy or datastore.is_backup or not image.source:
        return
    target = datastores.required_target(draft.call, datastore)
    is_base = datastore.backend.shares_directories and bool(image.vms) and not image.persistent
    is_disk = image.format == "qcow2" and image.may_persist
    work = AdoptImage(
        action="adopt-image",
        image=disks.location(draft.call, image),
        snapshots=image.snapshots.ids if is_disk and not is_base else None,
        front_ends=[] if datastore.backend.shares_volumes else list(front_ends),
    )
    image = draft.edit(Image, image.oid)
    if image.state != State.DISABLED and (not image.has_failed or has_failed(image)):
        image.state = State.LOCKED
        image.update_state()
    files.order(draft, image, target, work, PURPOSE)


def finish(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Apply an adoption's result: unlock the image, or put it in ERROR."""
    image = draft.edit(Image, sent.oid)
    if result["outcome"] != "done":
        if not image.has_failed:  # It was broken before: its file may never have existed.
            image.fail_with_code(draft.call, ReasonCode.ADOPTION_FAILED, FAILED + result["message"])
    elif image.is_locked:
        image.make_ready()


def list_failed(reader: Reader) -> list[int]:
    """Return the IDs of the images whose adoption has failed."""
    in_error = _STATE.written(State.ERROR.value)
    images = search.matching(reader, Image, in_error, has_failed, form=rows.loose)
    return [image.oid for image in images]


def has_failed(image: Image) -> bool:
    """Return True if the image is in ERROR because its adoption failed."""
    return image.has_failed and image.error_code == ReasonCode.ADOPTION_FAILED
