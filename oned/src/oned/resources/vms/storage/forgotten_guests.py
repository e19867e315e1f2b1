"""Keeps an image from a second writer while a guest that ``recover --delete-db`` left has it open.

Not all storage has a lock that would. The image is free once the guest's host reports that the
guest has ended, or is out of service: that option is meant for a host that is gone.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import internal_error
from oned.model.tables import attributes
from oned.model.tables.levels import Level
from oned.model.tables.orders import DUMMY
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.images import Image

GUESTS_MAX = 8
"""Of one image. It has several only if hosts were lost in turn; the last ones are kept."""


class Guest(msgspec.Struct, frozen=True):
    """The guest of a deleted VM.

    Attributes:
        running_at: when it was last taken to be running; None if its VM was off or had failed.
    """

    vm: int
    host: int
    running_at: int | None


def record(draft: Draft, image_ids: Iterable[int], guests: Iterable[Guest]) -> None:
    """Note that these guests may still write to these images."""
    found = [it for it in guests if _real_host(draft.call, it)]
    for oid in image_ids if found else ():
        if any(it.running_at is not None for it in found):
            draft.call.warn(f"The guest was not stopped, and may still write to image {oid}")
        if draft.call.has(Level.FITNESS):
            _store(draft, oid, [*_load(draft, oid), *found][-GUESTS_MAX:])


def check(draft: Draft, image_id: int) -> None:
    """Refuse an image that such a guest has open, and warn if its host cannot tell.

    Raises:
        Failure: the guest's host reports it, or is about to report.
    """
    call = draft.call
    stored = _load(draft, image_id)
    doubtful = []
    for guest in stored:
        if (host := _real_host(call, guest)) is None:
            continue
        time, report = call.reader.observed.hosts.get(host.oid, (0, None))
        domains = report["domains"] if report else None
        name = f"one-{guest.vm}"
        may_write = f"the guest of the deleted VM {guest.vm} may still write to it"
        if host.state == OFFLINE or (domains is None and host.template.get("ERROR")):
            call.warn(f"Image {image_id}: {may_write}, if host {host.oid} is running")
            doubtful.append(guest)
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
            doubtful.append(guest)
    if doubtful != stored:
        _store(draft, image_id, doubtful)


@DELETED.of(Image)
def _forget(draft: Draft, image: Image) -> None:
    if _load(draft, image.oid):
        _store(draft, image.oid, [])


def _real_host(call: Call, guest: Guest) -> Host | None:
    host = Host.load(call.reader, guest.host)
    return host if host and host.target and host.target.driver != DUMMY else None


def _load(draft: Draft, image_id: int) -> list[Guest]:
    row = draft.get(attributes.ROWS, _name(image_id))
    return msgspec.json.decode(row.body, type=list[Guest]) if row else []


def _store(draft: Draft, image_id: int, guests: list[Guest]) -> None:
    if guests:
        body = msgspec.json.encode(guests).decode()
        draft.put(attributes.ROWS, attributes.Attribute(_name(image_id), body))
    else:
        draft.delete(attributes.ROWS, _name(image_id))


def _name(image_id: int) -> str:
    return f"FORGOTTEN_GUESTS_{image_id}"
