"""Prevents a second writer on an image that the guest of a deleted VM may still have open.

``recover --delete-db`` deletes a VM without stopping its guest, and not all storage has locks. The
image is free once the guest's host reports that the guest has ended, or is out of service: that
option is meant for a host that is gone.
"""

from collections.abc import Iterable

import msgspec

from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import internal_error
from oned.model.tables import attributes
from oned.model.tables.orders import DUMMY
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.images import Image

GUESTS_MAX = 8
"""The most guests recorded for one image. It has several only if hosts were lost in turn."""


class Guest(msgspec.Struct, frozen=True):
    """The guest of a deleted VM.

    Attributes:
        running_at: when it was last taken to be running; None if its VM was off or had failed.
    """

    vm: int
    host: int
    running_at: int | None


def record(draft: Draft, image_ids: Iterable[int], guests: Iterable[Guest]) -> None:
    """Store that these guests may still write to these images, and warn if any was running.

    Guests on dummy or deleted hosts are ignored, and an image keeps only its last ``GUESTS_MAX``.
    """
    real_guests = [guest for guest in guests if _real_host(draft.call, guest)]
    for oid in image_ids if real_guests else ():
        if any(guest.running_at is not None for guest in real_guests):
            draft.call.warn(f"The guest was not stopped, and may still write to image {oid}")
        _store(draft, oid, [*_load(draft, oid), *real_guests][-GUESTS_MAX:])


def check(draft: Draft, image_id: int) -> None:
    """Raise ``Failure`` if the guest of a deleted VM may still have the image open.

    That is so if its host reports the guest, or has not reported since the guest was known to run.
    If that host is offline or has failed, only warn the caller. Guests that have ended are removed
    from the image's record.
    """
    call = draft.call
    stored = _load(draft, image_id)
    unconfirmed = []
    for guest in stored:
        if (host := _real_host(call, guest)) is None:
            continue
        time, report = call.reader.observed.hosts.get(host.oid, (0, None))
        domains = report["domains"] if report else None
        name = f"one-{guest.vm}"
        may_write = f"the guest of the deleted VM {guest.vm} may still write to it"
        if host.state == OFFLINE or (domains is None and host.template.get("ERROR")):
            call.warn(f"Image {image_id}: {may_write}, if host {host.oid} is running")
            unconfirmed.append(guest)
        # A time in the future came from a wrong clock, and must not hold the image until then.
        elif name in (domains or ()) or (
            guest.running_at is not None
            and (domains is None or time <= guest.running_at <= call.now)
        ):
            raise internal_error(
                f"Cannot acquire image {image_id}, {may_write}. Run 'virsh destroy {name}' on host"
                f" {host.oid}, and then: onehost forceupdate {host.oid}",
                attribute="IMAGE_ID",
            )
        elif domains is None:
            unconfirmed.append(guest)
    if unconfirmed != stored:
        _store(draft, image_id, unconfirmed)


@DELETED.of(Image)
def _forget(draft: Draft, image: Image) -> None:
    """Delete the recorded guests of an image that is being deleted."""
    if _load(draft, image.oid):
        _store(draft, image.oid, [])


def _real_host(call: Call, guest: Guest) -> Host | None:
    """Return the guest's host, or None if it is deleted, a dummy, or has an unsupported driver."""
    host = Host.load(call.reader, guest.host)
    return host if host and host.target and host.target.driver != DUMMY else None


def _load(draft: Draft, image_id: int) -> list[Guest]:
    """Return the guests that are recorded as possibly using an image."""
    row = draft.get(attributes.ROWS, _name(image_id))
    return msgspec.json.decode(row.body, type=list[Guest]) if row else []


def _store(draft: Draft, image_id: int, guests: list[Guest]) -> None:
    """Replace the guests that are recorded for an image. An empty list deletes the row."""
    if guests:
        body = msgspec.json.encode(guests).decode()
        draft.put(attributes.ROWS, attributes.Attribute(_name(image_id), body))
    else:
        draft.delete(attributes.ROWS, _name(image_id))


def _name(image_id: int) -> str:
    """Return the name of the ``system_attributes`` row that lists an image's guests."""
    return f"FORGOTTEN_GUESTS_{image_id}"
